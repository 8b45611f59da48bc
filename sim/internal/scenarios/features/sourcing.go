package features

import (
	"fmt"
	"slices"
	"strconv"

	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
)

// SourcingRow is a stream that another one copies, also across accounts and domains.
var SourcingRow = scenario.Row{
	Name: "sourcing", PerMille: 120,
	Excludes: []scenario.Condition{scenario.Growth, scenario.Blackout},
	In:       func(p *plan.Plan) bool { return p.Sourcing != nil },
	Draw:     drawSourcing,
	Start: func(e *scenario.Env) scenario.Running {
		return scenario.Running{Done: StartSourcing(e.Connect(e.Plan.Sourcing.Account()), e.Connect(""), e.Plan).Done}
	},
}

func drawSourcing(d *scenario.Draw) {
	p, r := d.Plan, d.Rand
	s := &plan.Sourcing{
		Via: keyed.Pick(r, "", plan.ViaAccount, plan.ViaAccount, plan.ViaDomain), Retention: keyed.Pick(r, plan.Retentions...),
		Mirror: r.Chance(350), Durable: r.Chance(400), Count: r.Between(15, 50),
	}
	s.Split = !s.Mirror && !s.Durable && r.Chance(600)
	s.EveryMillis = p.HealMillis / int64(s.Count)
	if p.Nodes > 1 {
		for range r.Below(5) {
			s.StepMillis = append(s.StepMillis, int64(r.Below(int(p.HealMillis)+1)))
		}
	}
	p.Sourcing = s
	dropDeliveries(p, r)
}

// dropDeliveries makes an external origin lose deliveries without losing its leader, which random faults rarely do: frames to one
// server are held for a moment, and then its sessions are reset.
func dropDeliveries(p *plan.Plan, r *keyed.Rand) {
	if p.Nodes < 2 || p.Sourcing.Via == "" || len(p.Faults) < 2 { // plans that isolate one fault stay as they are
		return
	}
	hold := min(p.Sourcing.EveryMillis+p.Cluster.TickMillis, p.HealMillis/8)
	for node := range p.Nodes {
		at := p.HealMillis/2 + int64(r.Below(int(p.HealMillis/3)))
		p.Faults = append(p.Faults,
			plan.Fault{AtMillis: at, DurMillis: hold + 1, Kind: plan.FaultPartition, On: plan.ShapeIn, Hold: true, Nodes: 1 << node},
			plan.Fault{AtMillis: at + hold, Kind: plan.FaultSessions, Nodes: 1 << node})
	}
}

const (
	copyStream = "COPY"
	// catchUpMax is how long the copy may take to catch up once faults and publishes have ended.
	catchUpMax = 60 * second
)

// Sourcing publishes numbered messages to an origin while another stream copies it. It checks that the copy gets each message once and in
// order, that an interest or work queue origin is emptied, that no message is republished twice, and that a mirror can be promoted.
//
// Message n has the sequence n, the payload n and the subject ORIGIN.(n mod 2).
type Sourcing struct {
	script      // in the account of the copy
	origin      script
	spec        *plan.Sourcing
	replicas    int
	published   uint64
	mirrored    uint64 // the newest message that readThroughMirror has seen
	republished map[arrival]bool
}

// arrival is a republished message at one server. A client that moves may meet a message again, because the copy for its new server
// was delayed on the way there.
type arrival struct {
	seq    string
	server int
}

// StartSourcing runs p.Sourcing with one client in the account of the origin and one in that of the copy.
func StartSourcing(origin, copier scenario.Client, p *plan.Plan) *Sourcing {
	s := &Sourcing{
		script: script{client: copier}, origin: script{client: origin}, spec: p.Sourcing, replicas: p.SafeReplicas(), republished: map[arrival]bool{},
	}
	config := object{
		"name": plan.Origin, "subjects": []string{plan.Origin + ".*"}, "retention": s.spec.Retention, "num_replicas": s.replicas,
		"republish": object{"src": plan.Origin + ".*", "dest": "republished.$1"},
	}
	s.origin.call(apiRequest("STREAM.CREATE."+plan.Origin, config), 0, func(*reply) { s.createConsumer() })
	for i, at := range s.spec.StepMillis {
		client, name := origin, plan.Origin
		if i%2 == 1 {
			client, name = copier, copyStream
		}
		client.At(at*millisecond, func() { client.Once(apiRequest("STREAM.LEADER.STEPDOWN."+name, nil), func(*scenario.Answer) {}) })
	}
	return s
}

// The durable consumer that the client creates for the copy.
const (
	durableName    = "durable"
	durableSubject = plan.OriginDeliveries + "." + durableName
)

func (s *Sourcing) createConsumer() {
	if !s.spec.Durable {
		s.createCopy()
		return
	}
	config := object{"durable_name": durableName, "deliver_subject": durableSubject, "ack_policy": "flow_control"}
	create := apiRequest("CONSUMER.CREATE."+plan.Origin+"."+durableName, object{"stream_name": plan.Origin, "config": config})
	s.origin.call(create, 0, func(*reply) { s.createCopy() })
}

// sources returns the number of sources of the copy. Source i copies the messages whose number is i modulo that.
func (s *Sourcing) sources() uint64 {
	if s.spec.Split {
		return 2
	}
	return 1
}

func (s *Sourcing) createCopy() {
	var sources []object
	for i := range s.sources() {
		source := object{"name": plan.Origin}
		if s.spec.Via != "" {
			source["external"] = object{"api": plan.OriginAPI, "deliver": plan.OriginDeliveries}
		}
		if s.spec.Durable {
			source["consumer"] = object{"name": durableName, "deliver_subject": durableSubject}
		}
		if s.spec.Split {
			source["subject_transforms"] = []object{{"src": originSubject(i), "dest": s.copySubject(i)}}
		}
		sources = append(sources, source)
	}
	config := object{"name": copyStream, "num_replicas": s.replicas}
	if s.spec.Mirror {
		config["mirror"], config["mirror_direct"] = sources[0], s.servesOrigin()
	} else {
		config["sources"] = sources
	}
	s.call(apiRequest("STREAM.CREATE."+copyStream, config), 0, func(*reply) { s.awaitInterest() })
}

// servesOrigin reports whether the copy answers direct gets that name the origin (mirror_direct).
func (s *Sourcing) servesOrigin() bool { return s.spec.Mirror && s.spec.Via == plan.ViaAccount }

// readThroughMirror reads the last message under the name of the origin. The mirror may lag, but must not go back.
func (s *Sourcing) readThroughMirror() {
	floor := s.mirrored
	s.client.Once(apiRequest("DIRECT.GET."+plan.Origin, object{"last_by_subj": plan.Origin + ".*"}), func(a *scenario.Answer) {
		if a == nil || a.Status != 0 && a.Status != 404 {
			return
		}
		n, _ := strconv.ParseUint(string(a.Payload), 10, 64) // 0 if there is no message
		s.expect(n >= floor, "sourcing", "the mirror returned message %d after message %d", n, floor)
		s.mirrored = max(s.mirrored, n)
	})
}

func originSubject(n uint64) string { return fmt.Sprint(plan.Origin, ".", n%2) }

func (s *Sourcing) copySubject(n uint64) string {
	if s.spec.Split {
		return fmt.Sprint("transformed.", n%2)
	}
	return originSubject(n)
}

// awaitInterest delays the first publish to an interest stream until it has its consumers.
func (s *Sourcing) awaitInterest() {
	s.origin.call(apiRequest("STREAM.INFO."+plan.Origin, nil), 0, func(r *reply) {
		if s.spec.Retention == "interest" && r.State.Consumers < s.sources() {
			s.poll(s.awaitInterest)
			return
		}
		s.publish(1)
	})
}

// numbered returns message n. Its header makes retries idempotent, and must not be judged again by the copy.
func numbered(subject string, n uint64) scenario.Request {
	return scenario.Request{
		Subject: subject,
		Header:  fmt.Appendf(nil, "NATS/1.0\r\nNats-Expected-Last-Sequence: %d\r\n\r\n", n-1),
		Body:    fmt.Append(nil, n),
	}
}

// publish sends the first message that is not known to be stored. It does not wait for the answer, because a timeout would stop the flow
// of messages for most of the faults.
func (s *Sourcing) publish(attempt int) {
	n, client := s.published+1, s.origin.client
	message := numbered(originSubject(n), n)
	if attempt == s.spec.Count || n > 1 && client.Steady() {
		s.origin.call(message, wrongLastSequence, func(*reply) {
			s.published = n
			s.whenSteady(func() { s.awaitCopy(client.Now() + catchUpMax) })
		})
		return
	}
	if s.servesOrigin() {
		s.readThroughMirror()
	}
	client.WhenReady(func() {
		client.Subscribe("republished", "republished.*", s.checkRepublished)
		client.Once(message, func(a *scenario.Answer) {
			if r, ok := succeeded(a); ok || r.Error != nil && r.Error.ErrCode == wrongLastSequence {
				s.published = max(s.published, n)
			}
		})
		s.after(s.spec.EveryMillis, func() { s.publish(attempt + 1) })
	})
}

func (s *Sourcing) checkRepublished(m *scenario.Answer) {
	seq := response.Field(m.Header, "Nats-Sequence")
	s.expect(seq == string(m.Payload), "republish", "message %s was republished with sequence %q", m.Payload, seq)
	at := arrival{seq, s.origin.client.Server()}
	s.expect(!s.republished[at], "republish", "message %s was republished twice", seq)
	s.republished[at] = true
}

// awaitCopy waits until the copy is complete and the origin has released what it should.
func (s *Sourcing) awaitCopy(deadline int64) {
	s.origin.call(apiRequest("STREAM.INFO."+plan.Origin, nil), 0, func(origin *reply) {
		s.call(apiRequest("STREAM.INFO."+copyStream, nil), 0, func(copied *reply) {
			left := uint64(0)
			if s.spec.Retention == "limits" {
				left = s.published
			}
			switch {
			case copied.State.Messages >= s.published && origin.State.Messages == left:
				s.compare()
			case s.client.Now() < deadline:
				s.poll(func() { s.awaitCopy(deadline) })
			default:
				s.finished = true
				s.expect(false, "sourcing-incomplete", "of %d messages the copy has %d and the origin %d; %+v",
					s.published, copied.State.Messages, origin.State.Messages, *s.spec)
			}
		})
	})
}

// compare checks the messages of each source.
func (s *Sourcing) compare() {
	got, want := make([][]uint64, s.sources()), make([][]uint64, s.sources())
	for n := uint64(1); n <= s.published; n++ {
		want[n%s.sources()] = append(want[n%s.sources()], n)
	}
	s.readAll(copyStream, 1, func(r *reply) {
		m := &r.Message
		n, err := strconv.ParseUint(string(m.Data), 10, 64)
		s.expect(err == nil && m.Subject == s.copySubject(n), "sourcing", "message %d of the copy is %q on %s", m.Seq, m.Data, m.Subject)
		got[n%s.sources()] = append(got[n%s.sources()], n)
	}, func() {
		s.expect(slices.EqualFunc(got, want, slices.Equal), "sourcing", "the copy has the messages %v, want %v", got, want)
		if s.finished = !s.spec.Mirror; !s.finished {
			s.promote()
		}
	})
}

// promote turns the mirror into an ordinary stream, which must continue its sequence.
func (s *Sourcing) promote() {
	config := object{"name": copyStream, "subjects": []string{copyStream}, "num_replicas": s.replicas}
	s.call(apiRequest("STREAM.UPDATE."+copyStream, config), 0, func(*reply) {
		s.call(numbered(copyStream, s.published+1), wrongLastSequence, func(*reply) {
			s.call(apiRequest("STREAM.INFO."+copyStream, nil), 0, func(r *reply) {
				s.finished = true
				s.expect(r.State.Messages == s.published+1, "sourcing", "the promoted mirror has %d messages, want %d", r.State.Messages, s.published+1)
			})
		})
	})
}
