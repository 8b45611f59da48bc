package mirror

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"weir/model/command"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/model/stream"
)

func (f *fakeStream) raise() {
	f.propose(new(command.RaiseVersionArgs{To: rules.Latest}.Command()), nil)
}

// subjects returns those of the stored messages, in their order.
func (f *fakeStream) subjects() string {
	var all []string
	for _, seq := range slices.Sorted(maps.Keys(f.stored)) {
		all = append(all, string(f.stored[seq].Subject))
	}
	return strings.Join(all, " ")
}

// save records the state of a stream. cutPower returns it to that, without a leader.
func (w *fakeWorld) save(f *fakeStream) (cutPower func()) {
	m := f.machine
	saved := stream.New(stream.Options{Account: m.Account(), Name: m.Name(), Config: m.Config(), Incarnation: m.Incarnation()})
	for _, id := range m.Sections(nil) {
		data, _ := m.AppendSection(nil, id)
		if err := saved.RestoreSection(id, data); err != nil {
			panic(err)
		}
	}
	if err := saved.Restored(); err != nil {
		panic(err)
	}
	stored := maps.Clone(f.stored)
	return func() {
		w.lead(m.Name(), 0)
		f.machine = saved
		f.stored = stored
	}
}

// With unsafe_ack_before_sync, a power cut takes back messages that were copied, and the origin uses their sequences again.
func TestSourceMissesNothingWhenItsOriginLosesItsLastMessages(t *testing.T) {
	for _, retention := range []jsapi.RetentionPolicy{jsapi.LimitsRetention, jsapi.WorkQueueRetention, jsapi.InterestRetention} {
		for early := range 4 { // so many are published before the copy is back
			w, origin := fedWorld(retention, "")
			copied := w.byName("M")
			copied.raise()
			origin.publish("a")
			w.tick(1e9)
			cutPower := w.save(origin)
			origin.publish("b", "c")
			w.tick(1e9)
			cutPower()
			later := []string{"x", "y", "z"}
			origin.publish(later[:early]...)
			w.tick(1e9)
			w.lead("O", 1)
			for _, subject := range later[early:] {
				w.tick(1e9)
				origin.publish(subject)
			}
			w.tick(2 * retryMaxNanos)
			if got := copied.subjects(); got != "a b c x y z" {
				t.Errorf("%v, %d early: the copy has %q", retention, early, got)
			}
		}
	}
}

func TestMirrorStopsWhenItsOriginUsesLostSequencesAgain(t *testing.T) {
	w, origin := fedWorld(jsapi.LimitsRetention)
	config := copying()
	config.Name = "N"
	config.Mirror = &jsapi.StreamSource{Name: "O"}
	w.create(config, 2)
	mirror := w.byName("N")
	mirror.raise()
	origin.publish("a")
	w.tick(1e9)
	cutPower := w.save(origin)
	origin.publish("b")
	w.tick(1e9)
	cutPower()
	w.lead("O", 1)
	w.tick(2 * retryMaxNanos)
	if info := w.server(2).copier.Info(mirror.group); info.Error != nil {
		t.Errorf("the origin is shorter, as a deposed leader may be: %v", info.Error)
	}
	origin.publish("x", "y")
	w.tick(1e9)
	if info := w.server(2).copier.Info(mirror.group); info.Error == nil || mirror.subjects() != "a b" {
		t.Errorf("the mirror has %q and reports %v", mirror.subjects(), info.Error)
	}
	mirror.propose(new(command.PurgeArgs{}.Command()), nil)
	w.tick(1e9)
	if got := mirror.subjects(); got != "a x y" {
		t.Errorf("after a purge the mirror has %q", got)
	}
}

// restore replaces a stream by one with its present state, under a new group. between runs after the backup.
func (w *fakeWorld) restore(f *fakeStream, between func()) {
	name, load := f.machine.Name(), w.save(f)
	between()
	load()
	f.raise()
	for i, config := range []*jsapi.StreamConfig{f.entry.Config.ForRestore("token"), f.entry.Config} {
		f.propose(new(command.PutStreamArgs{Config: config.AppendJSON(nil), Version: f.machine.ConfigVersion() + uint64(i+1)}.Command()), nil)
	}
	w.apply(f)
	w.step.Mono++
	w.groups++
	entry := *f.entry
	entry.Group = w.groups
	entry.Created = w.step.Mono
	entry.InitialJSON = entry.Config.ForRestore("token").AppendJSON(nil)
	f.group = entry.Group
	f.entry = &entry
	w.lead(name, 1)
}

func TestRunningCopiesGoOnAfterTheirOriginIsRestored(t *testing.T) {
	for _, test := range []struct {
		name              string
		retention         jsapi.RetentionPolicy
		mirror            bool
		afterBackup, want string
	}{
		{"source", jsapi.LimitsRetention, false, "", "a b x"},
		{"mirror", jsapi.LimitsRetention, true, "", "a b x"},
		{"mirror of a work queue", jsapi.WorkQueueRetention, true, "", "a b x"},
		{"source ahead of the backup", jsapi.LimitsRetention, false, "c", "a b c x"},
		{"mirror ahead of the backup", jsapi.LimitsRetention, true, "c", "a b c"},
	} {
		w, origin := fedWorld(test.retention)
		config := copying("")
		config.Name = "N"
		if test.mirror {
			config.Mirror = config.Sources[0]
			config.Sources = nil
		}
		w.create(config, 2)
		copied := w.byName("N")
		copied.raise()
		origin.publish("a", "b")
		w.tick(1e9)
		w.restore(origin, func() {
			origin.publish(strings.Fields(test.afterBackup)...)
			w.tick(1e9)
		})
		w.tick(1e9)
		origin.publish("x")
		w.tick(2 * retryMaxNanos)
		if got := copied.subjects(); got != test.want {
			t.Errorf("%s: it has %q, want %q", test.name, got, test.want)
		}
	}
}

func TestCopiesNoticeThatAnExternalOriginHasLostItsLastMessages(t *testing.T) {
	for _, isMirror := range []bool{false, true} {
		w := newWorld()
		w.external = foreign{first: 1, subjects: []string{"a", "b", "c"}}
		config := foreignMirror("")
		if !isMirror {
			config.Sources = []*jsapi.StreamSource{config.Mirror}
			config.Mirror = nil
		}
		w.create(config, 2)
		copied := w.byName("M")
		copied.raise()
		w.tick(3 * silenceNanos) // it connects again, to the same messages
		w.external.consumer.deliver = ""
		w.external.subjects = []string{"a", "x", "y", "z"}
		w.external.reusedFrom = 2
		w.tick(3 * silenceNanos)
		want := "a b c x y z"
		if isMirror {
			if info := w.server(2).copier.Info(copied.group); info.Error == nil || copied.subjects() != "a b c" {
				t.Errorf("the mirror has %q and reports %v", copied.subjects(), info.Error)
			}
			copied.propose(new(command.PurgeArgs{}.Command()), nil)
			w.settle()
			w.tick(3 * silenceNanos)
			want = "a x y z"
		}
		if got := copied.subjects(); got != want {
			t.Errorf("the copy has %q, want %q", got, want)
		}
	}
}

// A server that crashes during a rescue begins a second epoch, and the origin then no longer names the one that its mirror knows.
func TestMirrorFollowsTwoEpochsUnlessItsMessagesAreLost(t *testing.T) {
	for lost, want := range map[bool]string{false: "a b c d", true: "a b"} {
		w, origin := fedWorld(jsapi.LimitsRetention)
		config := copying()
		config.Name, config.Mirror = "MIRROR", &jsapi.StreamSource{Name: "O"}
		w.create(config, 1)
		mirror := w.byName("MIRROR")
		origin.raise()
		mirror.raise()
		w.tick(1e9)

		origin.publish("a")
		w.tick(1e9)
		goBack := w.save(origin)
		w.tick(1e9)
		origin.publish("b")
		w.tick(1e9)
		if w.lead("O", 0); lost {
			goBack()
		}

		for _, subject := range []string{"c", "d"} {
			w.tick(1e9)
			origin.propose(&command.Command{Kind: command.BeginEpoch}, nil)
			origin.publish(subject)
			w.apply(origin)
		}
		w.lead("O", 2)
		w.tick(2 * retryMaxNanos)
		if got := mirror.subjects(); got != want {
			t.Errorf("with b lost (%v) the mirror has %q, want %q", lost, got, want)
		}
	}
}
