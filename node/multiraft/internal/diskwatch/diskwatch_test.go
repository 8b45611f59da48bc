package diskwatch

import (
	"slices"
	"strings"
	"testing"
	"time"

	"weir/node/event"
	"weir/node/internal/step"
	"weir/transport/peerwire"
)

const ms = time.Millisecond

// server runs a Watch and compares it with one other disk.
type server struct {
	*Watch
	other     peerwire.Disk
	count     int
	confirmed bool // count has reached Confirmations
}

func newServer() *server { return &server{Watch: New(&step.Context{Mono: 1})} }

func (s *server) pass(d time.Duration) {
	end := s.step.Mono + int64(d)
	for at := s.Deadline(); at != 0 && at <= end; at = s.Deadline() {
		s.step.Mono = at
		if s.Check() {
			s.count = s.Confirm(s.other, s.count)
			s.confirmed = s.confirmed || s.count == Confirmations
		}
	}
	s.step.Mono = end
}

func (s *server) sync(durations ...time.Duration) {
	for _, d := range durations {
		s.begin(event.Persist)
		s.pass(d)
		s.end(event.Persist)
	}
}

func times(n int, durations ...time.Duration) []time.Duration { return slices.Repeat(durations, n) }

func TestStallIsReportedWhileItLasts(t *testing.T) {
	for _, c := range []struct {
		kind    event.OpKind
		timeout time.Duration
	}{{event.Persist, 3 * time.Second}, {event.Fetch, 5 * time.Second}, {event.Save, 5 * time.Second}} {
		s := newServer()
		s.begin(c.kind)
		if s.pass(c.timeout - ms); s.State().Stalled() {
			t.Errorf("%v: stalled before %v", c.kind, c.timeout)
		}
		s.pass(ms)
		if _, lasted := s.Stall(); lasted != c.timeout || s.State().LogStalled != c.kind.Log() {
			t.Errorf("%v: stalled for %v after %v, state %+v", c.kind, lasted, c.timeout, s.State())
		}

		s.pass(time.Minute)
		s.end(c.kind)
		if s.pass(interval); s.State().Stalled() || s.Deadline() != 0 {
			t.Errorf("%v: afterwards the state is %+v, and the deadline %d", c.kind, s.State(), s.Deadline())
		}
		var out event.Outputs
		s.step.Flush(&out)
		if len(out.Logs) != 2 || !strings.HasPrefix(out.Logs[0].Text, "The disk has stalled") {
			t.Errorf("%v: logged %v, want the beginning and the end", c.kind, out.Logs)
		}
	}
}

func (s *server) begin(kind event.OpKind) { s.Begin((&event.Op{Kind: kind}).Queue()) }
func (s *server) end(kind event.OpKind)   { s.End((&event.Op{Kind: kind}).Queue(), kind) }

func TestOtherQueuesDoNotHideAStall(t *testing.T) {
	s := newServer()
	s.Begin(event.QueueOf(1))
	for range StoreTimeout / time.Second {
		s.Begin(event.QueueOf(2))
		s.Begin(event.ReadQueue)
		s.pass(time.Second)
		s.End(event.QueueOf(2), event.Save)
		s.End(event.ReadQueue, event.Fetch)
	}
	if !s.State().StoreStalled {
		t.Error("the store has not stalled")
	}
}

func TestBacklogThatMovesIsNoStall(t *testing.T) {
	s := newServer()
	s.begin(event.Unpack) // not the disk's work
	for range 20 {
		s.begin(event.Save)
	}
	for i := range 20 {
		if s.pass(2 * time.Second); s.State().Stalled() {
			t.Fatalf("stalled after %d checkpoints", i)
		}
		s.end(event.Save)
	}
	if s.pass(time.Minute); s.State().Stalled() {
		t.Error("stalled while unpacking")
	}
}

func TestPauseOfTheProcessIsNoStall(t *testing.T) {
	s := newServer()
	s.begin(event.Persist)
	s.step.Mono += int64(time.Minute)
	if s.Check(); s.State().Stalled() {
		t.Error("stalled as soon as the process runs again")
	}
	if s.pass(LogTimeout); !s.State().Stalled() {
		t.Error("not stalled, though the append has not completed since")
	}
}

func TestWhatIsClearlySlower(t *testing.T) {
	for _, c := range []struct {
		name  string
		syncs []time.Duration
		other time.Duration
		want  bool
	}{
		{"slow beside fast", times(8, 800*ms), 0, true},
		{"slow beside slow", times(100, 800*ms), 250 * ms, false},
		{"very slow beside slow", times(8, 2000*ms), 250 * ms, true},
		{"fast enough", times(500, 90*ms), 0, false},
		{"one hiccup", append(times(1, 2500*ms), times(9000, ms)...), 0, false},
		{"long syncs among many short ones", times(10, append(times(100, ms), 700*ms)...), 0, true},
	} {
		s := newServer()
		s.other.Latency = c.other
		if s.sync(c.syncs...); s.confirmed != c.want {
			t.Errorf("%s: clearly slower is %v", c.name, s.confirmed)
		}
	}
}

func TestIdleDiskIsSampledUntilItHasRecovered(t *testing.T) {
	s := newServer()
	s.sync(times(10, 800*ms)...)

	samples := 0
	for s.pass(interval); s.NeedsSample(s.other) && samples < 100; s.pass(interval) {
		s.sync(ms)
		samples++
	}
	if samples != 3 || s.State() != (peerwire.Disk{}) {
		t.Errorf("state %+v after %d samples, want a well disk after 3", s.State(), samples)
	}
}

func TestIdleDiskIsMeasuredWhenAnotherSeemsSlower(t *testing.T) {
	for _, earlier := range [][]time.Duration{nil, times(10_000, ms)} {
		for _, took := range []time.Duration{ms, 200 * ms} {
			s := newServer()
			s.sync(earlier...)
			if s.pass(time.Hour); s.NeedsSample(peerwire.Disk{}) {
				t.Fatal("an idle disk is sampled although no disk is slow")
			}

			slow, appends := peerwire.Disk{Latency: 200 * ms}, 0
			for end := s.step.Mono + int64(RecheckTime); s.step.Mono < end; s.pass(interval / 2) {
				if s.NeedsSample(slow) {
					s.sync(took)
					appends++
				}
			}
			if seemsFaster := clearlySlower(slow.Latency, s.State()); seemsFaster != (took == ms) || appends > samplesKept+1 {
				t.Errorf("after %d appends of %v, the disk announces %+v", appends, took, s.State())
			}
		}
	}
}
