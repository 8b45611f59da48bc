package devices

import (
	"slices"
	"testing"

	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
	"weir/sim/internal/scenario"
	"weir/transport/mqttwire"
)

// stage is a world in which no time passes, and in which the test speaks for the server.
type stage struct {
	scenario.Client
	findings []string
}

func (*stage) Now() int64       { return 0 }
func (*stage) Rotten() bool     { return false }
func (*stage) At(int64, func()) {}
func (*stage) Key() keyed.Key   { return 1 }
func (*stage) Send([]byte)      {}
func (*stage) Hangup()          {}

func (s *stage) Wrong(class, _ string, _ ...any) { s.findings = append(s.findings, class) }

// TestSubscribersJudgeLossAndOrder has a publisher send two messages at QoS 1, which are both answered with the same reason.
func TestSubscribersJudgeLossAndOrder(t *testing.T) {
	const v3, v5 = mqttwire.V311, mqttwire.V5
	for name, c := range map[string]struct {
		version mqttwire.Version
		// repeated has them sent on two connections.
		repeated, diskFull bool
		reason             mqttwire.Reason
		delivered          []int
		want               []string
	}{
		"both arrive":                         {version: v5, delivered: []int{0, 1}},
		"the first is lost":                   {version: v5, delivered: []int{1}, want: []string{"mqtt-lost"}},
		"the last is lost":                    {version: v3, delivered: []int{0}, want: []string{"mqtt-lost"}},
		"one is lost beside a full disk":      {version: v5, repeated: true, diskFull: true, delivered: []int{1}, want: []string{"mqtt-lost"}},
		"both are refused":                    {version: v5, reason: mqttwire.QuotaExceeded},
		"swapped":                             {version: v5, repeated: true, delivered: []int{1, 0}, want: []string{"mqtt-order"}},
		"swapped on one connection":           {version: v5, diskFull: true, delivered: []int{1, 0}, want: []string{"mqtt-order"}},
		"swapped where a refusal disconnects": {version: v3, repeated: true, diskFull: true, delivered: []int{1, 0}, want: []string{"mqtt-order"}},
		"swapped by a refusal that was lost":  {version: v5, repeated: true, diskFull: true, delivered: []int{1, 0}},
	} {
		world := &stage{}
		f := &Fleet{client: world, dial: func(int, func([]byte), func()) Conn { return world }, plan: &plan.Plan{}, messages: map[string]*message{}}
		if c.diskFull {
			f.plan.Faults = []plan.Fault{{Kind: plan.FaultNoSpace}}
		}
		p, s := newPublisher(f, "a"), newSubscriber(f, "s", 1)
		p.version = c.version
		for range 2 {
			p.flight = append(p.flight, &outgoing{message: f.newMessage("data/x/a", 1), id: p.nextID()})
		}
		s.handle(&mqttwire.Packet{Type: mqttwire.CONNACK})
		p.handle(&mqttwire.Packet{Type: mqttwire.CONNACK})
		if c.repeated {
			p.connect()
			p.handle(&mqttwire.Packet{Type: mqttwire.CONNACK, SessionPresent: true})
		}
		for _, o := range slices.Clone(p.flight) {
			p.handle(&mqttwire.Packet{Type: mqttwire.PUBACK, ID: o.id, Reason: c.reason})
		}
		for i, number := range c.delivered {
			s.handle(f.sent[number].packet(uint16(i + 1)))
		}
		s.judge()
		if !slices.Equal(world.findings, c.want) {
			t.Errorf("%s: the findings are %q, want %q", name, world.findings, c.want)
		}
	}
}
