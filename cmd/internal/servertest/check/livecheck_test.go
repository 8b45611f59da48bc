package check

import (
	"io"
	"regexp"
	"strings"
	"testing"
	"time"

	"weir/sim/plants"
	"weir/sim/weirtest"
	"weir/spec/gate"
)

// drive runs a check of 20 virtual seconds. faults is called after the first five.
func drive(t *testing.T, c *weirtest.Cluster, workloads []string, faults func(*weirtest.Cluster)) *Report {
	t.Helper()
	var report *Report
	done := make(chan error)
	go func() {
		var err error
		report, err = Run(t.Context(), Options{
			Servers: strings.Split(c.URL(), ","), Connection: c.Options, Duration: 20 * time.Second, Out: io.Discard,
			Load: Load{Workloads: workloads, Direct: true, Clients: 6, Keys: 2, Rate: 200},
		})
		done <- err
	}()
	time.Sleep(5 * time.Second)
	faults(c)
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	return report
}

func noFaults(*weirtest.Cluster)   {}
func powerCut(c *weirtest.Cluster) { c.PowerCut() }

// powerCutOnSlowDisks cuts the power four times, each time during a sync that began after the disks became slow.
func powerCutOnSlowDisks(c *weirtest.Cluster) {
	for range 4 {
		c.SlowDisk(500 * time.Millisecond)
		time.Sleep(300 * time.Millisecond)
		c.PowerOff()
		c.Heal()
		time.Sleep(4 * time.Second)
	}
}

// atLeader hits the current leader of the only stream, four times.
func atLeader(fault func(*weirtest.Cluster, ...int)) func(*weirtest.Cluster) {
	return func(c *weirtest.Cluster) {
		stream := regexp.MustCompile(`leads the stream (\S+)`).FindStringSubmatch(c.Timeline())[1]
		for range 4 {
			fault(c, c.Leader(stream))
			time.Sleep(3 * time.Second)
			c.Heal()
			time.Sleep(500 * time.Millisecond)
		}
	}
}

// resumeCutOff is the fault that --pause and --partition make together.
func resumeCutOff(c *weirtest.Cluster, servers ...int) {
	c.Play(weirtest.Schedule{{Kind: weirtest.Pause, Servers: servers, For: 2 * time.Second}, {Kind: weirtest.Partition, Servers: servers}})
}

func TestHonestServersPass(t *testing.T) {
	gate.Only(t, "runs every workload under faults")

	weirtest.Simulate(t, 2, func(t *testing.T, c *weirtest.Cluster) {
		report := drive(t, c, Workloads, func(c *weirtest.Cluster) {
			c.Play(c.RandomFaults(12 * time.Second))
			time.Sleep(12 * time.Second)
			c.Heal()
		})
		if len(report.Violations) > 0 || report.Incomplete() || report.OK < 500 || strings.Count(report.String(), ": linearizable.") != len(Workloads) {
			t.Error(report)
		}
		checkSavedCopy(t, report)
	}, weirtest.Servers(3))
}

func TestLostMessagesAreFound(t *testing.T) {
	weirtest.Simulate(t, 1, func(t *testing.T, c *weirtest.Cluster) {
		if report := drive(t, c, Workloads, powerCut); !strings.Contains(report.String(), "it is gone.") {
			t.Errorf("no lost message is reported:\n%s", report)
		}
	}, weirtest.LazySync(time.Minute))
}

// plantSeeds bounds the search for a plant. It shows only if a fault hits a request at the right moment, and the clients race on purpose.
const plantSeeds = 20

func TestPlantsAreFound(t *testing.T) {
	for _, p := range []struct {
		plant, workload string
		servers         int
		faults          func(*weirtest.Cluster)
		want            string
	}{
		{"ack-before-sync", "stream", 1, powerCutOnSlowDisks, "lost message"},
		{"log-answers-unsynced", "stream", 1, powerCut, "lost message"},
		{"duplicate-is-news", "stream", 1, noFaults, "sequence used twice"},
		{"expects-first-of-subject", "kv", 1, noFaults, "stale read"},
		{"early-expect", "stream", 1, noFaults, "lost update"},
		{"removed-on-delivery", "queue", 1, noFaults, "lost job"},
		{"ack-floor-ahead", "queue", 1, noFaults, "ack floor ahead"},
		{"deliveries-forgotten", "queue", 3, atLeader((*weirtest.Cluster).PowerOff), "delivery not counted"},
		{"deliver-before-commit", "queue", 3, powerCutOnSlowDisks, "delivery not counted"},
		{"read-old-leader", "kv", 3, atLeader(resumeCutOff), "stale read"},
		{"read-without-quorum", "kv", 3, atLeader(resumeCutOff), "stale read"},
		{"ack-before-commit", "stream", 3, atLeader((*weirtest.Cluster).Partition), "lost message"},
	} {
		t.Run(p.plant, func(t *testing.T) {
			plants.Put(t, p.plant)
			var got string
			found := false
			weirtest.Simulate(t, plantSeeds, func(t *testing.T, c *weirtest.Cluster) {
				if !found {
					got = drive(t, c, []string{p.workload}, p.faults).summary()
					found = strings.Contains(got, p.want+" (")
				}
			}, weirtest.Servers(p.servers))
			if !found {
				t.Errorf("no %q in %d seeds; the last one gave: %s", p.want, plantSeeds, got)
			}
		})
	}
}

func TestACheckSaysIfItEndedBeforeItsFirstFault(t *testing.T) {
	weirtest.Simulate(t, 1, func(t *testing.T, c *weirtest.Cluster) {
		o := Options{
			Servers: []string{c.URL()}, Connection: c.Options, Duration: time.Second, Out: io.Discard,
			Load: Load{Workloads: []string{streamWorkload}, Clients: 1, Keys: 1, Rate: 10},
		}
		o.Faults.Command, o.Faults.Every = "true", time.Minute
		if report := must(Run(t.Context(), o)); !report.Incomplete() || !strings.Contains(report.summary(), "Not checked: the fault --fault") {
			t.Error(report)
		}
	})
}

func TestACheckThatIsTooShortForAnyRequestStillTestsEveryWorkload(t *testing.T) {
	weirtest.Simulate(t, 1, func(t *testing.T, c *weirtest.Cluster) {
		report := must(Run(t.Context(), Options{
			Servers: []string{c.URL()}, Connection: c.Options, Duration: time.Millisecond, Out: io.Discard,
			Load: Load{Workloads: Workloads, Clients: 1, Keys: 3, Rate: 1},
		}))
		if report.Incomplete() || len(report.Violations) > 0 || strings.Count(report.String(), ": linearizable.") != len(Workloads) {
			t.Error(report)
		}
	})
}

func TestALongCheckSpreadsItsRequests(t *testing.T) {
	for duration, want := range map[time.Duration]int{0: 500, time.Minute: 500, time.Hour: 83} {
		s := &session{options: Options{Duration: duration, Out: io.Discard, Load: Load{Workloads: Workloads, Rate: 500}}}
		if s.limitRate(); s.options.Load.Rate != want {
			t.Errorf("for %v the rate is %d, want %d", duration, s.options.Load.Rate, want)
		}
	}
}
