package subs

import (
	"math/rand/v2"
	"slices"
	"testing"

	"weir/model/subject"
)

func renaming(t *testing.T, there, here string) *subject.Renaming {
	t.Helper()
	names, err := subject.NewRenaming(there, here)
	if err != nil {
		t.Fatal(err)
	}
	return names
}

// TestSubscriptionsListenToImports checks deliveries from another account against the subjects, while subscriptions come and go.
func TestSubscriptionsListenToImports(t *testing.T) {
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 1))
		there, here := newTable(seed), newTable(seed+1)
		imports := []*subject.Renaming{renaming(t, "a.*.>", "x.$1.>"), renaming(t, "b", "x.b.b")}
		for _, names := range imports {
			here.Import(StreamImport{From: there, Names: names})
		}
		var subs []*Sub
		box := &inbox{}
		for range 30 {
			if len(subs) > 0 && random.IntN(3) == 0 {
				i := random.IntN(len(subs))
				here.Unsubscribe(subs[i])
				subs = slices.Delete(subs, i, i+1)
			} else {
				pattern := []string{">", "x.>", "*.b.*", "x.a.b.>", "x.*.b", "y.>", "x.b.b"}[random.IntN(7)]
				subs = append(subs, box.sub(here, "1", pattern, ""))
			}
			to := []string{"a.a.b", "a.b.b", "b", "a.b", "c"}[random.IntN(5)]
			want := 0
			for _, names := range imports {
				if !subject.Matches(to, names.There()) {
					continue
				}
				called := names.AppendHere(nil, []byte(to))
				for _, s := range subs {
					if subject.Matches(called, s.Pattern) {
						want++
					}
				}
			}
			box.got = nil
			if got := send(there, to); got != want || len(box.got) != want {
				t.Fatalf("seed %d: %s reaches %d subscriptions, %v, want %d", seed, to, got, box.got, want)
			}
			if there.HasInterest([]byte(to)) != (want > 0) {
				t.Fatalf("seed %d: interest in %s is not %t", seed, to, want > 0)
			}
		}
		for _, s := range subs {
			here.Unsubscribe(s)
		}
		if there.Len() != 0 || len(here.imports.shadows) != 0 {
			t.Fatalf("seed %d: %d subscriptions are left over", seed, there.Len())
		}
	}
}

func TestImportedMessagesHaveLocalNames(t *testing.T) {
	there, here := newTable(1), newTable(2)
	here.Import(StreamImport{From: there, Names: renaming(t, "a.*", "from.$1")})
	box := &inbox{}
	box.sub(here, "1", "from.>", "")
	box.sub(here, "2", "from.b", "workers")
	send(there, "a.b")
	there.Route([]byte("a.b"), &Message{Subject: []byte("stored")}) // a consumer delivers a message of a stream
	there.Route([]byte("a.b"), &Message{Subject: []byte("a.b"), Imported: true})
	if want := []string{"1 from.b", "2 from.b", "1 stored", "2 stored"}; !slices.Equal(box.got, want) {
		t.Fatalf("delivered: %v", box.got)
	}
}

func TestVeryManySubscriptionsToImportsEndTogether(t *testing.T) {
	there, here := newTable(1), newTable(2)
	here.Import(StreamImport{From: there, Names: renaming(t, "a.>", "x.>")})
	holder, box := &Holder{}, &inbox{}
	var subs []*Sub
	for range RemovedMax + 5 {
		s := &Sub{Conn: 1, Receiver: box, Pattern: "x.>", Holder: holder}
		here.Subscribe(s)
		subs = append(subs, s)
	}
	if !here.End(holder, subs) {
		t.Fatal("so many are removed at once")
	}
	if n := send(there, "a.b"); n != 0 {
		t.Fatalf("%d subscriptions that have ended get a message", n)
	}
	for here.Sweep() {
	}
	if there.Len() != 0 {
		t.Fatalf("%d are left over", there.Len())
	}
}

func TestImportsCanBeReplaced(t *testing.T) {
	there, here := newTable(1), newTable(2)
	here.Import(StreamImport{From: there, Names: renaming(t, "a.*", "from.$1")})
	box := &inbox{}
	s := box.sub(here, "1", "from.>", "")
	listened := here.Unimport()
	if send(there, "a.b"); len(box.got) > 0 || len(listened) != 1 || listened[0] != s || there.Len() != 0 {
		t.Fatalf("after the end of the import: %v, %v", box.got, listened)
	}
	here.Import(StreamImport{From: there, Names: renaming(t, "c.*", "from.$1")})
	here.Reimport(s)
	here.Reimport(s)
	if send(there, "c.b"); !slices.Equal(box.got, []string{"1 from.b"}) {
		t.Fatalf("delivered: %v", box.got)
	}
}

func TestOnlyDeliveriesSeeQueueGroupsSpanImports(t *testing.T) {
	const ack = "$JS.ACK.S.C.1.1.1.1.0"
	for _, c := range []struct {
		queue, reply string
		want         int
	}{
		{queue: "workers", want: 3},
		{queue: "workers", reply: ack, want: 1},
		{queue: SpokeGroupPrefix + "x", want: 3},
		{queue: SpokeGroupPrefix + "x", reply: ack, want: 3},
	} {
		// The larger groups are served in slices, and their matches are cached after some messages.
		for _, members := range []int{2, GroupsMax} {
			exporter, box := newTable(1), &inbox{}
			box.sub(exporter, "1", "a", c.queue)
			for _, name := range []string{"B", "C"} {
				importer := newTable(2)
				importer.Import(StreamImport{From: exporter, Names: renaming(t, "a", "a"), Importer: name})
				for range members {
					box.sub(importer, "2", "a", c.queue)
				}
			}

			for range 10 {
				box.got = nil
				_, remainder := exporter.RouteInParts([]byte("a"), &Message{Subject: []byte("a"), Reply: []byte(c.reply)})
				for remainder != nil && remainder.Continue() {
				}
				if len(box.got) != c.want {
					t.Fatalf("%+v with %d members: %d get a message", c, members, len(box.got))
				}
			}
		}
	}
}

func TestImporterSeesOnlyItsOwnAmongChosenGroups(t *testing.T) {
	exporter, importer := newTable(1), newTable(2)
	importer.Import(StreamImport{From: exporter, Names: renaming(t, "a", "a"), Importer: "B"})
	ofB, ofC := markPrefix+importerDigits("B"), markPrefix+importerDigits("C")

	chosen := []byte("own x" + ofB + " y" + ofC + " z" + ofC + ofB)
	if got, want := string(importer.AppendImportedGroups(nil, chosen, exporter)), "x z"+ofC; got != want {
		t.Errorf("the importer sees %q, want %q", got, want)
	}
}

func TestOnlyImportersSeeAMessageAsExported(t *testing.T) {
	names, err := subject.NewRenaming("a", "a")
	if err != nil {
		t.Fatal(err)
	}
	exporter, importer, exported := newTable(1), newTable(2), map[string]bool{}
	importer.Import(StreamImport{From: exporter, Names: names})
	in := &inbox{then: func(sub *Sub, m *Message) { exported[string(sub.Sid)] = m.Exported }}
	in.sub(importer, "importer", "a", "")
	in.sub(exporter, "exporter", "a", "q")
	if send(exporter, "a"); len(exported) != 2 || !exported["importer"] || exported["exporter"] {
		t.Errorf("exported: %v", exported)
	}
}
