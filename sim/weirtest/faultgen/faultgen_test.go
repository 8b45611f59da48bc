package faultgen_test

import (
	"flag"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"pgregory.net/rapid"

	"weir/sim/weirtest"
	"weir/sim/weirtest/faultgen"
	_ "weir/spec/testseed"
)

func TestMain(m *testing.M) {
	for name, value := range map[string]string{"rapid.nofailfile": "true", "rapid.checks": "5"} { // order-free: flags
		if err := flag.Set(name, value); err != nil {
			panic(err)
		}
	}
	os.Exit(m.Run())
}

const during = 10 * time.Second

func TestAcknowledgedMessagesSurviveAnySchedule(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		faults := faultgen.Schedules(3, during).Draw(t, "faults")
		rapid.SyncTest(t, func(t *rapid.T) {
			if acked, left := publish(t, faults); left < acked {
				t.Fatalf("%d messages are left of %d", left, acked)
			}
		})
	})
}

// publish publishes during faults and returns how many messages were acknowledged, and how many there are afterwards.
func publish(t *rapid.T, faults weirtest.Schedule, opts ...weirtest.Option) (acked, left uint64) {
	c := weirtest.Start(t, append(opts, weirtest.Servers(3))...)
	js, err := jetstream.New(c.Connect())
	if err != nil {
		t.Fatal(err)
	}
	s, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "EVENTS", Replicas: 3})
	if err != nil {
		t.Fatal(err)
	}
	c.Play(faults)
	for end := time.Now().Add(during); time.Now().Before(end); time.Sleep(200 * time.Millisecond) {
		if _, err := js.Publish(t.Context(), "EVENTS", nil); err == nil {
			acked++
		}
	}
	c.Heal()
	info, err := s.Info(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return acked, info.State.Msgs
}

// setFlag changes a flag until the test ends.
func setFlag(t *testing.T, name, value string) {
	t.Helper()
	set := func(value string) {
		if err := flag.Set(name, value); err != nil {
			t.Fatal(err)
		}
	}
	before := flag.Lookup(name).Value.String()
	t.Cleanup(func() { set(before) })
	set(value)
}

// quiet is a test whose failure is expected.
type quiet struct {
	*testing.T
	failed bool
}

func (q *quiet) Errorf(string, ...any) { q.failed = true }
func (q *quiet) Fail()                 { q.failed = true }
func (q *quiet) FailNow()              { q.failed = true }
func (q *quiet) Failed() bool          { return q.failed }
func (q *quiet) Log(...any)            {}
func (q *quiet) Logf(string, ...any)   {}

// TestSchedulesShrink has a property fail for schedules with a pause, and looks at what rapid leaves of them.
func TestSchedulesShrink(t *testing.T) {
	// A few random schedules may contain no pause, which would leave nothing to shrink.
	setFlag(t, "rapid.seed", "1")
	setFlag(t, "rapid.checks", "100")
	var last weirtest.Schedule
	rapid.Check(&quiet{T: t}, func(t *rapid.T) {
		s := faultgen.Schedules(3, during).Draw(t, "faults")
		if slices.ContainsFunc(s, func(f weirtest.Fault) bool { return f.Kind == weirtest.Pause }) {
			last = s
			t.Errorf("there is a pause")
		}
	})
	want := "at 0s for 1ms: pause of server-0\n"
	if got := last.String(); got != want {
		t.Errorf("the smallest schedule with a pause is\n%swant\n%s", got, want)
	}
}

func TestSchedulesKeepTheirBoundsAndAimAboutHalfOfTheFaults(t *testing.T) {
	for _, window := range []time.Duration{time.Millisecond, 17 * time.Millisecond, during, time.Hour} {
		all, aimed, late, atServers := 0, 0, 0, 0
		schedules := faultgen.Schedules(3, window)
		for seed := range 200 {
			faults := schedules.Example(seed)
			if len(faults) > faultgen.FaultsMax {
				t.Fatalf("a schedule has %d faults", len(faults))
			}
			for _, f := range faults {
				inWindow := f.At >= 0 && f.For > 0 && f.At+f.For <= window
				if !inWindow || len(f.Servers) > 1 || f.Kind > weirtest.Disconnect {
					t.Fatalf("a schedule for %v has %#v", window, f)
				}
				all++
				if f.Aim.Message == 0 {
					continue
				}
				aimed++
				if f.At >= (window / 2).Truncate(time.Millisecond) {
					late++
				}
				if f.Kind != weirtest.Disconnect {
					atServers++
				}
			}
		}
		if aimed < all*2/5 || aimed > all*13/20 || late < aimed/10 || atServers < aimed/4 {
			t.Errorf("in %v, %d of %d faults are aimed: %d at the second half, and %d at servers", window, aimed, all, late, atServers)
		}
	}
}
