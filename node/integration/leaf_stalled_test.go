package integration

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"weir/node/engine"
	"weir/node/event"
	"weir/node/monitor"
)

// patientLink keeps a link open while it is silent, as it stays between two single servers.
func patientLink(c *engine.Config) { c.Limits.PingIntervalNanos = int64(time.Hour) }

// expectBacklogProblem checks that a server lists one problem with a phrase, or no problem at all if the phrase is empty.
func expectBacklogProblem(t *testing.T, when string, phrase string, servers ...*rig) {
	t.Helper()
	var lists [][]monitor.Problem
	for _, r := range servers {
		lists = append(lists, monitor.Problems(source{r}))
	}
	problems := slices.DeleteFunc(monitor.MergeProblems(lists...), func(p monitor.Problem) bool { return p.Kind != monitor.ProblemLeafBacklog })
	if phrase == "" && len(problems) > 0 || phrase != "" && (len(problems) != 1 || !strings.Contains(problems[0].What, phrase)) {
		t.Errorf("%s, the problems are %+v, want %q", when, problems, phrase)
	}
}

// linkedMeter returns a device at a site, whose readings a stream of the hub stores.
func linkedMeter(t *testing.T) (*linkedSites, *commander) {
	users := usersNamed(t, nil)
	f := newLinkedSites(t, users, 0, patientLink)
	site := f.addSite(0, users, event.Uplink{User: "admin"}, patientLink)
	f.must(f.hub.rigs[0], "STREAM.CREATE.R", `{"name":"R","subjects":["t"]}`)
	return f, f.newCommander(site, "admin")
}

func TestASiteListsABacklogThatItsHubDoesNotConfirm(t *testing.T) {
	f, meter := linkedMeter(t)
	site, wires := meter.rig, f.wires
	f.wires = nil
	f.runFor(30 * time.Second)
	expectBacklogProblem(t, "without a backlog", "", site)

	for range 3 {
		meter.publishSized(1000)
	}
	f.runFor(15 * time.Second)
	expectBacklogProblem(t, "after a short wait", "", site)
	f.runFor(15 * time.Second)
	expectBacklogProblem(t, "after half a minute", "has confirmed nothing for 30s, with 3 MQTT messages in flight", site)

	queue := source{site}.Snapshot(monitor.Want{LeafQueues: true}).LeafQueues[0]
	if queue.InFlight != 3 || queue.QueuedBytes < 3000 || queue.QueuedBytes > 4000 {
		t.Errorf("the queue has %d messages in flight, and %d bytes", queue.InFlight, queue.QueuedBytes)
	}

	f.wires = wires
	f.runFor(time.Second)
	expectBacklogProblem(t, "when the hub has answered", "", site)
}

func TestASlowLinkThatMakesProgressIsNoProblem(t *testing.T) {
	f, meter := linkedMeter(t)
	wires := f.wires
	f.wires = nil
	for range 100 {
		meter.publishSized(4000)
	}

	// Each trip takes eight seconds, so the oldest message of the backlog waits for far longer than half a minute.
	for trip := range 8 {
		f.runFor(8 * time.Second)
		expectBacklogProblem(t, fmt.Sprint("before trip ", trip), "", meter.rig)
		f.wires = wires
		f.carry()
		f.wires = nil
	}
	if queue := (source{meter.rig}).Snapshot(monitor.Want{LeafQueues: true}).LeafQueues[0]; queue.Backlog() == 0 || queue.Backlog() == 100 {
		t.Errorf("the backlog has %d messages, so the link was not slow", queue.Backlog())
	}
}

func TestAHubListsCommandsThatASiteDoesNotConfirm(t *testing.T) {
	for _, c := range []struct {
		cause, want string
		// lasts is called once a second.
		lasts func(f *linkedSites, site *rig)
	}{
		{"a full disk", "is connected, but the other end has confirmed nothing", func(_ *linkedSites, site *rig) {
			site.disk.SetCapacity(site.disk.Used())
			site.pub(1, "FILL", "", strings.Repeat("x", 512<<10))
		}},
		{"silence, which closes the link", "has been down for", func(f *linkedSites, _ *rig) { f.wires = nil }},
	} {
		users := usersNamed(t, nil)
		f := newLinkedSites(t, users, 0)
		site := f.addSite(0, users, event.Uplink{User: "admin"})
		f.must(site, "STREAM.CREATE.FILL", `{"name":"FILL"}`)
		f.connectValve(site, "t")
		operator := f.newCommander(f.hub.rigs[0], "admin")
		pass := func(seconds int) {
			for range seconds {
				c.lasts(f, site)
				f.runFor(time.Second)
			}
		}

		pass(5)
		operator.publish(1)
		pass(30)
		expectBacklogProblem(t, "after "+c.cause, c.want, f.hub.rigs...)
	}
}

func TestACommandForASiteThatHasLeftIsNoProblemYet(t *testing.T) {
	users := usersNamed(t, nil)
	f := newLinkedSites(t, users, 0)
	f.connectValve(f.addSite(0, users, event.Uplink{User: "admin"}), "t")
	operator := f.newCommander(f.hub.rigs[0], "admin")
	f.cutLink()
	operator.publish(1)
	f.runFor(30 * time.Second)
	expectBacklogProblem(t, "after half a minute", "", f.hub.rigs...)
}
