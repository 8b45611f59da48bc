package features

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
	"weir/sim/world"
)

// RandomConfigRow is a stream with a random configuration, which the oracle judges.
var RandomConfigRow = scenario.Row{
	Name: "random-config", PerMille: 500, Key: "medley", AnyPlant: true,
	Excludes: []scenario.Condition{scenario.Growth, scenario.Blackout},
	In:       func(p *plan.Plan) bool { return p.Medley != nil },
	Draw:     drawRandomConfig,
	Start: func(e *scenario.Env) scenario.Running {
		StartRandomConfig(e.Admin(), e.Plan.Medley)
		return scenario.Running{}
	},
}

func drawRandomConfig(d *scenario.Draw) {
	p, r := d.Plan, d.Rand
	m := &plan.RandomConfig{
		Name: "MEDLEY", AtMillis: int64(r.Below(int(p.HealMillis/3) + 1)), EveryMillis: int64(r.LogBetween(5, 100)), Config: r.Uint64() >> 32,
	}
	if p.Nodes > 1 {
		m.Replicas = 3
	}
	for range r.LogBetween(60, 600) / p.SafeReplicas() {
		m.Steps = append(m.Steps, r.Uint64()>>32)
	}
	m.Rare = r.Chance(250)
	p.Medley = m
}

// randomConfig is the client of a stream with a random configuration.
type randomConfig struct {
	client scenario.Client
	spec   *plan.RandomConfig
	config map[string]any
	// subjects are those that it publishes to. inbox begins the reply subjects of its pull requests, and no other client uses it.
	subjects []string
	inbox    string
	// seq is the newest sequence that the client was told, heard the time of the newest message that it got, in server time.
	seq   uint64
	heard int64
	// consumers holds the consumers known to exist, with their last requested configuration.
	consumers map[string]map[string]any
	// open are the reply subjects of deliveries.
	open []string
	// restMillis delays the next step.
	restMillis int64
}

// StartRandomConfig creates the stream and sends drawn requests at the times of the plan.
func StartRandomConfig(client scenario.Client, spec *plan.RandomConfig) {
	m := &randomConfig{client: client, spec: spec, inbox: "_M.m", consumers: map[string]map[string]any{}}
	for _, tokens := range []string{"a", "b", "a.b", "c.b", "c"} {
		m.subjects = append(m.subjects, spec.Name+"."+tokens)
	}

	client.At(spec.AtMillis*1_000_000, func() {
		m.configure(keyed.Key(spec.Config).Rand("medley"))
		m.api("STREAM.CREATE."+spec.Name, m.config, func(json.RawMessage) { m.step(0) })
	})
}

// step executes the steps from one on.
func (m *randomConfig) step(at int) {
	if at == len(m.spec.Steps) || m.client.Rotten() {
		return
	}
	m.client.At(m.client.Now()+(m.spec.EveryMillis+m.restMillis)*1_000_000, func() {
		m.restMillis = 0
		m.perform(keyed.Key(m.spec.Steps[at]).Rand("medley"))
		m.step(at + 1)
	})
}

// api sends a request to the API. done is called when it was served.
func (m *randomConfig) api(subject string, body any, done func(answer json.RawMessage)) {
	data, err := json.Marshal(body)
	if err != nil {
		panic("scenario: a request of a random configuration cannot be encoded: " + err.Error())
	}
	if body == nil {
		data = nil // requests without arguments refuse "null"
	}
	m.client.Once(scenario.Request{Subject: "$JS.API." + subject, Body: data}, func(a *scenario.Answer) {
		if !refused(a) && done != nil {
			done(a.Payload)
		}
	})
}

func (m *randomConfig) perform(r *keyed.Rand) {
	name := m.spec.Name
	switch what := m.choose(r, "action", 100); {
	case m.spec.Rare && r.Chance(200):
		m.performRare(r)
	case r.Chance(edgesPerMille):
		m.performEdge(r)
	case what < 42:
		m.publish(r)
	case what < 46:
		m.batch(r, r.Between(1, 4))
	case what < 62 && len(m.consumers) > 0:
		m.pull(r)
	case what < 76 && len(m.open) > 0:
		m.acknowledge(r)
	case what < 84:
		m.putConsumer(r)
	case what < 85 && len(m.consumers) > 0:
		m.reset(r)
	case what < 86 && len(m.consumers) > 0:
		m.deleteConsumer(r)
	case what < 88 && len(m.consumers) > 0:
		m.pause(r)
	case what < 91:
		m.update(r)
	case what < 94:
		purge := map[string]any{"filter": keyed.Pick(r, "", "", name+".a", name+".*", name+".*.b")}
		switch r.Below(3) {
		case 0:
			purge["seq"] = max(int(m.seq)+r.Between(-6, 4), 1)
		case 1:
			purge["keep"] = r.Between(1, 4)
		}
		m.api("STREAM.PURGE."+name, purge, nil)
	default:
		m.api("STREAM.MSG.DELETE."+name, map[string]any{"seq": max(int(m.seq)-r.Below(8), 1)}, nil)
	}
}

func (m *randomConfig) reset(r *keyed.Rand) {
	m.api("CONSUMER.RESET."+m.spec.Name+"."+m.consumer(r), map[string]any{"seq": max(int(m.seq)-r.Below(8), 0)}, nil)
}

func (m *randomConfig) deleteConsumer(r *keyed.Rand) {
	c := m.consumer(r)
	delete(m.consumers, c)
	m.api("CONSUMER.DELETE."+m.spec.Name+"."+c, nil, nil)
}

// pause pauses a consumer, or resumes it.
func (m *randomConfig) pause(r *keyed.Rand) {
	pause := map[string]any{}
	if r.Chance(800) {
		pause["pause_until"] = serverTime(world.Epoch + m.client.Now() + int64(r.LogBetween(20, 2000))*1_000_000)
	}
	m.api("CONSUMER.PAUSE."+m.spec.Name+"."+m.consumer(r), pause, nil)
}

// favourites is the number of values that the client prefers in each of its choices.
const favourites = 4

// choose returns a number below n. Every third draw is one of a few that are fixed for the stream, so that each run repeats some rare
// actions often enough for them to interact (swarm testing).
func (m *randomConfig) choose(r *keyed.Rand, choice string, n int) int {
	if r.Below(3) == 0 {
		return int(keyed.Key(m.spec.Config).Below(uint64(n), choice, uint64(r.Below(favourites))))
	}
	return r.Below(n)
}

// serverTime converts nanoseconds to the time format of requests.
func serverTime(nanos int64) string { return time.Unix(0, nanos).UTC().Format(time.RFC3339Nano) }

// consumer draws one of the consumers.
func (m *randomConfig) consumer(r *keyed.Rand) string {
	return keyed.Pick(r, slices.Sorted(maps.Keys(m.consumers))...)
}

func (m *randomConfig) subject(r *keyed.Rand) string { return keyed.Pick(r, m.subjects...) }

// header draws the header of a message.
func (m *randomConfig) header(r *keyed.Rand) string {
	var lines []string
	for range r.Below(3) {
		near := max(int(m.seq)-r.Below(4), 0)
		choices := []string{
			fmt.Sprintf("Nats-Msg-Id: %d", r.Below(6)), fmt.Sprintf("Nats-Msg-Id: %d", r.Below(1000)), "Plain: value",
			"Nats-TTL: " + keyed.Pick(r, "1s", "2", "4s", "never"), "KV-Operation: " + keyed.Pick(r, "PURGE", "DEL"),
			fmt.Sprintf("Nats-Expected-Last-Sequence: %d", near), fmt.Sprintf("Nats-Expected-Last-Subject-Sequence: %d", near),
			fmt.Sprintf("Nats-Expected-Last-Msg-Id: %d", r.Below(6)), "Nats-Rollup: " + keyed.Pick(r, "sub", "all"),
		}
		lines = append(lines, choices[m.choose(r, "header", len(choices))])
	}
	if len(lines) == 0 {
		return ""
	}
	return "NATS/1.0\r\n" + strings.Join(lines, "\r\n") + "\r\n\r\n"
}

func (m *randomConfig) told(a *scenario.Answer) {
	if result, ok := ackOf(a); ok {
		m.seq = max(m.seq, result.Seq)
	}
}

func (m *randomConfig) publish(r *keyed.Rand) {
	m.client.Once(scenario.Request{Subject: m.subject(r), Header: []byte(m.header(r)), Body: make([]byte, r.LogBetween(1, 60))}, m.told)
}

// batch publishes an atomic batch, whose messages now and then do not follow each other.
func (m *randomConfig) batch(r *keyed.Rand, count int) {
	id := r.Below(1_000_000)
	for i := 1; i <= count; i++ {
		header := fmt.Sprintf("NATS/1.0\r\nNats-Batch-Id: b%d\r\nNats-Batch-Sequence: %d\r\n", id, i)
		if i == count {
			header += "Nats-Batch-Commit: 1\r\n"
		}
		ask := scenario.Request{Subject: m.subject(r), Header: []byte(header + "\r\n"), Body: make([]byte, r.Below(20))}
		switch {
		case i < count && r.Chance(50): // it is lost on its way
		case i == count:
			m.client.Once(ask, m.told)
		default:
			m.client.Publish(ask)
		}
	}
}

// pull asks a consumer for messages.
func (m *randomConfig) pull(r *keyed.Rand) {
	m.client.Pull(scenario.Pull{
		Consumer: m.spec.Name + "." + m.consumer(r), Inbox: m.inbox, Batch: r.LogBetween(1, 8),
		ExpiresNanos: millis(keyed.Pick(r, 0, r.LogBetween(5, 2000))), MaxBytes: keyed.Pick(r, 0, 0, r.Between(50, 500)),
		Each: func(a *scenario.Answer) {
			if d, ok := response.ParseDelivery(a.Reply); ok {
				m.open = append(m.open, string(a.Reply))
				m.seq, m.heard = max(m.seq, d.StreamSeq), max(m.heard, d.Time)
			}
		},
	}, func(*scenario.Answer) {})
}

// acknowledge answers one of the newest deliveries, which may have an answer already.
func (m *randomConfig) acknowledge(r *keyed.Rand) {
	to := m.open[max(len(m.open)-1-r.Below(6), 0)]
	body := keyed.Pick(r, "+ACK", "+ACK", "+ACK", "+ACK", "-NAK", "-NAK", `-NAK {"delay":700000000}`, "+TERM", "+WPI")
	m.client.Publish(scenario.Request{Subject: to, Body: []byte(body)})
}
