package mirror

import (
	"slices"
	"testing"

	"weir/model/command"
	"weir/model/jsapi"
)

func TestUnreachableOriginIsToldOfADepartureUntilItAnswers(t *testing.T) {
	for _, kind := range []string{"promoted mirror", "removed source", "source that returns"} {
		w := newWorld()
		w.external = foreign{first: 1, subjects: []string{"a"}}
		with, without := foreignMirror(""), foreignMirror("")
		without.Mirror = nil
		if kind != "promoted mirror" {
			with.Sources, with.Mirror = []*jsapi.StreamSource{with.Mirror}, nil
		}
		w.create(with, 2)
		copied := w.byName("M")
		copied.raise()
		w.tick(1e9)

		update := func(config *jsapi.StreamConfig) {
			copied.propose(new(command.PutStreamArgs{Config: config.AppendJSON(nil), Version: copied.machine.ConfigVersion() + 1}.Command()), nil)
			w.tick(1e9)
		}
		copier := jsapi.Copier{Account: copied.machine.Account(), Config: with}
		want := []string{copier.Consumer(with.Copied()[0]).Name}

		w.external.refuses = "silent"
		update(without)
		if kind == "source that returns" {
			update(with)
			want = nil
		}

		w.save(copied)() // the next leader starts from a checkpoint
		w.lead("M", 3)
		w.tick(20e9)
		w.external.refuses, w.external.leaderless = "", true
		w.tick(20e9)
		w.external.leaderless = false
		w.tick(40e9)

		if open := copied.machine.Departures(); !slices.Equal(w.external.deleted, want) || len(open) > 0 {
			t.Errorf("%s: the origin has deleted %q, want %q; still open: %v", kind, w.external.deleted, want, open)
		}
	}
}
