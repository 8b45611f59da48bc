package api

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/meta"
)

// startUpdate sends an update that sets max_msgs of a stream, and leaves its work to drain.
func (f *fleet) startUpdate(stream string, maxMsgs int) {
	f.deferring = true
	body := fmt.Appendf(nil, `{"name":%q,"max_msgs":%d}`, stream, maxMsgs)
	f.api.Handle(&Request{Account: "A", Subject: []byte("$JS.API.STREAM.UPDATE." + stream), Reply: []byte("_INBOX.u"), Body: body})
}

// finishUpdates returns how many updates have had an answer with a text, and demands that no turn is left.
func (f *fleet) finishUpdates(t *testing.T, text string) (count int) {
	t.Helper()
	f.drain()
	f.deferring = false
	if len(f.api.updates) != 0 {
		t.Errorf("turns are left: %v", f.api.updates)
	}
	for _, p := range f.replies {
		if p.subject == "_INBOX.u" && strings.Contains(string(p.body), text) {
			count++
		}
	}
	return count
}

func fleetWithStreams(t *testing.T, names ...string) *fleet {
	f := newFleet(1)
	f.raise()
	for _, name := range names {
		f.mustRequest(t, "STREAM.CREATE."+name, fmt.Sprintf(`{"name":%q}`, name))
	}
	return f
}

func TestEachOverlappingUpdateTakesEffect(t *testing.T) {
	f := fleetWithStreams(t, "S")
	limits := []int{1, 1, 2, 1, 3, 3}
	var updates []string
	for _, limit := range limits {
		updates = append(updates, fmt.Sprintf(`{"name":"S","max_msgs":%d}`, limit))
	}
	for i, answer := range f.overlap("STREAM.UPDATE.S", updates...) {
		mustAllContain(t, []string{answer}, fmt.Sprintf(`"max_msgs":%d,`, limits[i]))
	}
	f.finishUpdates(t, "")
}

func TestOnlyDifferentUpdatesOfOneStreamWait(t *testing.T) {
	f := fleetWithStreams(t, "S", "T")
	var waiting []int
	for _, u := range []struct {
		stream  string
		maxMsgs int
	}{{"S", 1}, {"S", 1}, {"T", 2}, {"S", 2}, {"S", 1}} {
		f.startUpdate(u.stream, u.maxMsgs)
		waiting = append(waiting, f.api.updates["A"].waiting)
	}
	if succeeded := f.finishUpdates(t, `"config"`); succeeded != 5 || !slices.Equal(waiting, []int{0, 0, 0, 1, 2}) {
		t.Errorf("%d updates have succeeded, and after each of them %v were waiting", succeeded, waiting)
	}
}

func TestWaitingUpdatesAreBounded(t *testing.T) {
	f := fleetWithStreams(t, "S")
	f.api.SetRequestQueue(2)
	for limit := range 4 {
		f.startUpdate("S", limit+1)
	}
	if refused := f.finishUpdates(t, "10023"); refused != 1 || f.storedConfig().MaxMsgs != 3 {
		t.Errorf("%d updates were refused, and max_msgs is %d", refused, f.storedConfig().MaxMsgs)
	}

	f.startUpdate("S", 5)
	f.startUpdate("S", 6)
	f.api.step.Mono += turnWaitNanosMax + 1
	if refused := f.finishUpdates(t, "have taken too long"); refused != 1 || f.storedConfig().MaxMsgs != 5 {
		t.Errorf("%d late updates were refused, and max_msgs is %d", refused, f.storedConfig().MaxMsgs)
	}
}

// Turns order only the updates of one leader of the catalog. Here the next leader commits an update before the stream has taken the first.
func TestAnUpdateThatTheStreamHasSkippedDoesNotSucceed(t *testing.T) {
	f := fleetWithStreams(t, "S")
	second := *f.storedConfig()
	second.MaxMsgs = 2

	var overtake func()
	overtake = func() {
		if f.storedConfig().MaxMsgs != 1 {
			f.later(overtake)
			return
		}
		update := new(meta.View).UpdateKeeping("A", &second, meta.Kept{}, &f.limits)
		f.catalog.Apply(f.catalog.Applied()+1, command.Append(command.AppendHeader(nil, f.api.step.Wall, 1), &update), new(effect.List))
	}
	f.startUpdate("S", 1)
	f.later(overtake)
	if undecided := f.finishUpdates(t, "10008"); undecided != 1 || f.storedConfig().MaxMsgs != 2 {
		t.Errorf("max_msgs is %d, and the answers are %s", f.storedConfig().MaxMsgs, f.replies)
	}
}

// The instances of an application may each have their own order of the subjects, or put their host into the description or the metadata.
func TestUpdatesShareATurnUnlessTheyMakeTheStreamBehaveDifferently(t *testing.T) {
	const first = `"subjects":["a","b"]`
	for second, waits := range map[string]bool{
		`"subjects":["b","a"]`:                          false,
		first + `,"description":"second"`:               false,
		first + `,"metadata":{"host":"second"}`:         false,
		`"subjects":["a","c"]`:                          true,
		first + `,"metadata":{"weir.keep_ttl":"false"}`: true,
	} {
		f := fleetWithStreams(t, "S")
		bodies := []string{`{"name":"S",` + first + `}`, `{"name":"S",` + second + `}`}
		f.deferring = true
		for _, body := range bodies {
			f.api.Handle(&Request{Account: "A", Subject: []byte("$JS.API.STREAM.UPDATE.S"), Reply: []byte("_INBOX.u"), Body: []byte(body)})
		}
		if waiting := f.api.updates["A"].waiting; (waiting > 0) != waits || f.finishUpdates(t, `"config"`) != 2 {
			t.Errorf("%s: %d updates wait, and the answers are %s", second, waiting, f.replies)
			continue
		}

		answers := f.overlap("STREAM.UPDATE.S", bodies...)
		if !strings.Contains(answers[0], first) || strings.Contains(answers[0], "second") ||
			strings.Contains(answers[1], "second") != strings.Contains(second, "second") {
			t.Errorf("%s: the updates are not answered with their own configurations: %s", second, answers)
		}
	}
}
