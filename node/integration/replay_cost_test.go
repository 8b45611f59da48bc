package integration

import (
	"fmt"
	"strings"
	"testing"

	"weir/model/effect"
	"weir/node/engine"
	"weir/spec/gate"
	"weir/spec/ident"
)

const replaySubjects = 10_000

// newReplayRig returns a server whose stream S has a message on each of replaySubjects subjects.
func newReplayRig(t *testing.T) *rig {
	r := newRig(t, nil).withClient()
	r.mustAPI("STREAM.CREATE.S", `{"name":"S","subjects":["s.>"]}`)
	subjects := make([]string, replaySubjects)
	for i := range subjects {
		subjects[i] = fmt.Sprintf("s.%d.key", i)
	}
	r.burst(replaySubjects, 1, subjects...)
	return r
}

// mustSearch is mustAPI for a request whose search takes several steps.
func (r *rig) mustSearch(subject, body string) {
	r.t.Helper()
	r.pub(1, "$JS.API."+subject, "in", body)
	got := r.read(1)
	for steps := 0; got == "" && steps < 1000; steps++ {
		r.sleep(1e6)
		got = r.read(1)
	}
	if got == "" || strings.Contains(got, `"error"`) {
		r.t.Fatalf("%s: %q", subject, got)
	}
}

// replayed restarts the server without a last checkpoint, and returns how many effects of a kind the start has repeated.
func (r *rig) replayed(kind effect.Kind) (n int) {
	r.config.Observe = func(_ ident.Group, _ uint64, _ func() uint64, effects []effect.Effect) {
		for i := range effects {
			if effects[i].Kind == kind {
				n++
			}
		}
	}
	r.restart()
	return n
}

func TestStartRepeatsFewCostlyRequests(t *testing.T) {
	gate.Only(t, "searches millions of subjects")
	const rounds = 120
	purge := func(body string) func(*rig) { return func(r *rig) { r.mustSearch("STREAM.PURGE.S", body) } }
	consumer := func(config string) func(*rig) {
		return func(r *rig) {
			r.mustSearch("CONSUMER.CREATE.S.C", `{"stream_name":"S","config":{"durable_name":"C",`+config+`}}`)
			r.mustAPI("CONSUMER.DELETE.S.C", "")
		}
	}
	for _, c := range []struct {
		name    string
		request func(*rig)
		counted effect.Kind
	}{
		{"purge that keeps all", purge(`{"filter":"s.*.*","keep":1000000}`), effect.Result},
		{"purge that matches nothing", purge(`{"filter":"s.*.other"}`), effect.Result},
		{"consumer with a filter", consumer(`"filter_subject":"s.*.key"`), effect.ConsumerCreated},
		{"last per subject", consumer(`"filter_subject":"s.>","deliver_policy":"last_per_subject"`), effect.ConsumerCreated},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newReplayRig(t)
			for range rounds {
				c.request(r)
			}
			if n := r.replayed(c.counted); n > rounds/3 {
				t.Errorf("the start has repeated %d results of %d requests", n, rounds)
			}
		})
	}
}

func TestSearchesOfReadersCauseNoCheckpoint(t *testing.T) {
	r := newReplayRig(t)
	for i := range 15 {
		name := fmt.Sprint("C", i)
		r.mustSearch("CONSUMER.CREATE.S."+name, `{"stream_name":"S","config":{"name":"`+name+`","mem_storage":true,"ack_policy":"none",`+
			`"filter_subject":"s.*.key","deliver_policy":"last_per_subject"}}`)
		r.mustAPI("CONSUMER.DELETE.S."+name, "")
		r.burst(1, 1, "s.0.key")
	}
	if bytes := r.checkpointBytes(); bytes > 0 {
		t.Errorf("a checkpoint of %d bytes was written", bytes)
	}
}

func TestOnlySmallMessagesAreCheckpointedByTheirNumber(t *testing.T) {
	gate.Only(t, "publishes 600,000 messages")
	const burst = 10_000
	for _, c := range []struct {
		size, messages int
		checkpoint     bool
	}{{1, 400_000, true}, {128, engine.CheckpointBytesDefault / 160, false}} {
		r := newReplayRig(t)
		for range c.messages / burst {
			r.burst(burst, c.size, "s.0.key", "s.1.key")
		}
		if got := r.checkpointBytes() > 0; got != c.checkpoint {
			t.Errorf("%d messages of %d bytes are checkpointed: %t", c.messages, c.size, got)
		}
	}
}
