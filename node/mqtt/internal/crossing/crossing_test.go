package crossing

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"pgregory.net/rapid"

	"weir/model/marks"
	"weir/model/mqtt"
	"weir/model/subject"
	_ "weir/spec/testseed"
)

func marksAt(number uint64) *marks.List {
	var l marks.List
	l.Advance(marks.Position{Run: 7, Number: number})
	return &l
}

func TestMarksAreSubmittedUntilTheyAreRecorded(t *testing.T) {
	var s IncomingFilters
	for _, f := range []Frame{{IsCompleteList: true, ReceivedPositions: marksAt(9)}, {IsCompleteList: true, ReceivedPositions: marksAt(2)}, {}} {
		if err := s.Apply(&f); err != nil {
			t.Fatal(err)
		}
	}
	s.Recorded(&mqtt.LeafArgs{})
	s.Recorded(&mqtt.LeafArgs{ReceivedPositions: marksAt(9)})
	if got := s.CompleteArgs().ReceivedPositions; got == nil || got.Sum() != marksAt(2).Sum() {
		t.Errorf("the marks %v are submitted, want those of the restored end", got)
	}
	s.Recorded(&mqtt.LeafArgs{ReceivedPositions: marksAt(2)})
	if got := s.CompleteArgs().ReceivedPositions; got != nil {
		t.Errorf("the marks %v are submitted again", got)
	}
}

func TestFramesSurviveAnyCuts(t *testing.T) {
	numbered := func(run, number uint64) Item {
		at := marks.Position{Run: run, Number: number}
		it := Item{Message: mqtt.Message{Subject: []byte("a"), Header: []byte("h"), Payload: []byte("p"), Expiry: 3}, AckPosition: at}
		it.At, it.Publisher, it.Flags = at, 77, mqtt.DelayedByOutage|mqtt.ReplacedRetained
		return it
	}
	retained := numbered(6, 3)
	retained.Retain, retained.Version = true, mqtt.Version{Stamp: 1 << 60, Checksum: 9}
	frames := []Frame{
		{Kind: GreetingFrame, Greeting: Greeting{Readiness: CannotQueue, Reason: strings.Repeat("x", textBytesMax), SystemID: 1 << 63, IsPrimary: true}},
		{Kind: GreetingFrame, Greeting: Greeting{Readiness: CanQueue, History: mqtt.NewLinkHistory(3, strings.Fields("a b c d e f g h i"))}},
		{Kind: FiltersFrame, Filters: []mqtt.LinkFilter{{Pattern: "a.>", Want: mqtt.WantedByStream}, {Pattern: "b"}}, IsCompleteList: true, ReceivedPositions: marksAt(4)},
		{Kind: FiltersFrame, ReceivedPositions: &marks.List{}},
		{Kind: FiltersFrame},
		{Kind: MessageFrame, Item: numbered(5, 1)},
		{Kind: MessageFrame, Item: Item{Message: mqtt.Message{Subject: []byte("plain")}, SkipsSharedSubs: true}},
		{Kind: MessageFrame, Item: numbered(5, 2)},
		{Kind: MessageFrame, Item: retained},
		{Kind: AckFrame, AckedThrough: marks.Position{Run: 8, Number: 9}},
		{Kind: QueueLostFrame},
		{Kind: QueueLostFrame + 1},
	}
	var w Writer
	for i := range frames {
		w.Add(&frames[i])
	}

	for size := 1; size <= len(w.Bytes); size++ {
		var r Reader
		var got []Frame
		for piece := range slices.Chunk(w.Bytes, size) {
			r.Add(piece)
			var f Frame
			for ok, err := r.Next(&f, 1<<10); ok || err != nil; ok, err = r.Next(&f, 1<<10) {
				if err != nil {
					t.Fatalf("pieces of %d bytes: %v", size, err)
				}
				got = append(got, f)
			}
		}
		if diff := cmp.Diff(frames, got, cmp.AllowUnexported(Item{}, marks.List{}), cmpopts.EquateEmpty()); diff != "" {
			t.Fatalf("pieces of %d bytes: %s", size, diff)
		}
	}
}

func TestMalformedFramesFail(t *testing.T) {
	for name, data := range map[string][]byte{
		"too large":       {0xff, 0x7f},
		"endless length":  bytes.Repeat([]byte{0xff}, 11),
		"empty":           {0},
		"cut message":     {2, byte(MessageFrame), 0},
		"invalid pattern": {7, byte(FiltersFrame), 1, 1, '.', 1, 0, 0},
	} {
		var r Reader
		r.Add(data)
		if _, err := r.Next(&Frame{}, 1<<10); err == nil {
			t.Errorf("%s: no error", name)
		}
	}
}

// TestFiltersCoverAllThatIsWanted holds the other end's selection to what is wanted, below and beyond the bounds.
func TestFiltersCoverAllThatIsWanted(t *testing.T) {
	for _, test := range []struct{ count, tokenBytes int }{{FiltersMax, 1}, {FiltersMax + 1, 1}, {5 * FiltersMax, 1}, {100, FilterBytesMax / 50}} {
		var f OutgoingFilters
		var s IncomingFilters
		f.Reset()
		name := func(i int) string {
			return fmt.Sprintf("cmd.shop%d.%s%d", i%40, strings.Repeat("x", test.tokenBytes), i)
		}
		sent := 0
		set := func(i int, want mqtt.Want) {
			f.SetForSessions(name(i), want)
			if frame, due := f.TakeFrame(); due {
				sent += len(frame.Filters)
				if err := s.Apply(&frame); err != nil {
					t.Fatalf("%+v: %v", test, err)
				}
			}
		}
		for i := range test.count {
			set(i, mqtt.WantedBySession)
		}
		set(0, 0)

		told := s.CompleteArgs().Filters
		covered := func(i int) bool {
			return slices.ContainsFunc(told, func(in mqtt.LinkFilter) bool { return subject.Subset(name(i), in.Pattern) })
		}
		for i := 1; i < test.count; i++ {
			if !covered(i) {
				t.Fatalf("%+v: the other end does not know %.40s", test, name(i))
			}
		}
		if exact := test.count == FiltersMax; covered(0) == exact || !exact && len(told) != 40 || sent > FiltersMax+40 {
			t.Errorf("%+v: %d filters were sent, %d are left, and the withdrawn one is covered: %v", test, sent, len(told), covered(0))
		}
	}
}

// TestFiltersThatHardlyMergeBecomeOne uses pairs of filters. A wildcard cannot stand for their first token, so each column merges one pair.
func TestFiltersThatHardlyMergeBecomeOne(t *testing.T) {
	var f OutgoingFilters
	f.Reset()
	for i := range FiltersMax + columnsMax {
		f.SetForSessions(fmt.Sprintf("$p%d.%d", i/2, i%2), mqtt.WantedBySession)
	}
	if frame, _ := f.TakeFrame(); len(frame.Filters) != FiltersMax {
		t.Fatalf("%d columns leave %d filters, want %d", columnsMax, len(frame.Filters), FiltersMax)
	}

	f.SetForSessions("$one.more", mqtt.WantedBySession)
	frame, _ := f.TakeFrame()
	if diff := cmp.Diff([]mqtt.LinkFilter{{Pattern: ">", Want: mqtt.WantedBySession}}, frame.Filters); diff != "" {
		t.Error(diff)
	}
}

// TestWindowFollowsTheRate sends through a connection with a round trip of 100 ms.
func TestWindowFollowsTheRate(t *testing.T) {
	const size, roundTrip = 1000, int64(100 * time.Millisecond)
	for _, test := range []struct{ rate, least, most int64 }{
		{rate: 32_000, least: mqtt.LeafWindowBytesMin, most: 32_000},
		{rate: 1_000_000, least: 400_000, most: 800_000},
		{rate: 100_000_000, least: mqtt.LeafWindowBytesMax, most: mqtt.LeafWindowBytesMax},
	} {
		var w Window
		var acks []int64 // when each message is acknowledged
		var now, idleAt int64
		for settled := 0; settled < 20_000; settled++ {
			for (len(acks)-settled)*size < w.Bytes() {
				idleAt = max(idleAt, now) + size*int64(time.Second)/test.rate
				acks = append(acks, idleAt+roundTrip)
				w.Sent(marks.Position{Run: 1, Number: uint64(len(acks))}, size-mqtt.LeafDeliveryOverhead, now)
			}
			now = acks[settled]
			if w.Settle(marks.Position{Run: 2, Number: uint64(settled + 1)}, now) != 0 {
				t.Fatal("the ack of another run settles a message")
			}
			w.Settle(marks.Position{Run: 1, Number: uint64(settled + 1)}, now)
		}
		if got := int64(w.Bytes()); got < test.least || got > test.most {
			t.Errorf("at %d bytes in a second the window has %d bytes, want %d to %d", test.rate, got, test.least, test.most)
		}
	}
}

// TestPipelineStoresOnceAndInOrder pipelines a stream that refuses messages and loses answers, from a sender that repeats its window.
func TestPipelineStoresOnceAndInOrder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		const count = 20
		var inbox Inbox
		var pipeline Pipeline
		var taken marks.List
		var stored []uint64
		var sent, acked, token uint64

		for round := 0; acked < count; round++ {
			calm := round > 60
			if !calm && rapid.IntRange(0, 9).Draw(t, "repeat") == 0 {
				sent = acked
			}
			for range min(count-sent, 3) {
				sent++
				at := marks.Position{Run: 1 + sent/8, Number: sent}
				inbox.Add(&Item{Message: mqtt.Message{Subject: []byte("a")}, LinkEnvelope: mqtt.LinkEnvelope{Offer: marks.Offer{At: at}}, AckPosition: at})
			}
			for _, it := range inbox.TakeUnrouted() {
				if len(it.Subject) > 0 {
					pipeline.Add(it)
				}
			}

			if pipeline.Due(0) {
				token++
				succeeded := false
				pipeline.Offer(0, token, func(it *Item, answer uint64) {
					ok := taken.Passed(it.After) && (calm || rapid.IntRange(0, 4).Draw(t, "refuse") > 0)
					if ok && !taken.Passed(it.At) {
						taken.Advance(it.At)
						stored = append(stored, it.At.Number)
					}
					succeeded = succeeded || ok && answer != 0
				})
				if succeeded && (calm || rapid.Bool().Draw(t, "answer")) {
					pipeline.Succeeded(token, 0)
				}
			} else if pipeline.HasInFlight() {
				pipeline.Rewind(0)
			}

			through, _ := inbox.TakeSettled()
			acked = max(acked, through.Number)
			sent = max(sent, acked)
			if acked > uint64(len(stored)) || round > 200 {
				t.Fatalf("after %d rounds, %d messages are acknowledged, and the stream has %v", round, acked, stored)
			}
		}
		for i, number := range stored {
			if number != uint64(i+1) {
				t.Fatalf("the stream has %v", stored)
			}
		}
	})
}

func TestTooManyFiltersLoseTheirMostVariedToken(t *testing.T) {
	others := []string{"$SYS.broker", "devices.all", "readings.>"}
	for format, want := range map[string]string{
		"devices.%d.command":     "devices.*.command",
		"%d.config.set":          "*.config.set",
		"devices.%d.ids.%[1]d.>": "devices.*.ids.*.>",
		"%d.ids.%[1]d":           "*.ids.*",
	} {
		var f OutgoingFilters
		f.Reset()
		for _, pattern := range others {
			f.AddForCatalog(pattern, mqtt.WantedByStream)
		}
		reports := 0
		for i := range 3 * FiltersMax {
			if f.SetForSessions(fmt.Sprintf(format, i), mqtt.WantedBySession) {
				reports++
			}
		}

		frame, _ := f.TakeFrame()
		var got []string
		for _, i := range frame.Filters {
			got = append(got, i.Pattern)
		}
		if all := slices.Sorted(slices.Values(append(others, want))); !slices.Equal(got, all) || reports != 1 {
			t.Errorf("%s: the other end is asked for %.200q after %d reports, want %q", format, got, reports, all)
		}
	}
}

func TestFiltersWithoutACommonShapeAreCovered(t *testing.T) {
	var f OutgoingFilters
	f.Reset()
	var patterns []string
	for i := range 2 * FiltersMax {
		patterns = append(patterns, fmt.Sprint("$", i, ".x"))
		f.SetForSessions(patterns[i], mqtt.WantedBySession)
	}

	frame, _ := f.TakeFrame()
	if err := new(IncomingFilters).Apply(&frame); err != nil {
		t.Fatal(err)
	}
	for _, pattern := range patterns {
		if !slices.ContainsFunc(frame.Filters, func(i mqtt.LinkFilter) bool { return subject.Subset(pattern, i.Pattern) }) {
			t.Fatalf("the other end does not know %s", pattern)
		}
	}
}

func TestUnnumberedItemsOvertakeTheOthersOnce(t *testing.T) {
	var inbox Inbox
	var pipeline Pipeline
	add := func(subject string, number uint64) {
		it := &Item{Message: mqtt.Message{Subject: []byte(subject)}}
		if number != 0 {
			it.At = marks.Position{Run: 1, Number: number}
			it.AckPosition = it.At
		}
		inbox.Add(it)
		pipeline.Add(inbox.TakeUnrouted()[0])
	}
	var offered []string
	note := func(it *Item) { offered = append(offered, string(it.Subject)) }
	offerBatch := func(id uint64) { pipeline.Offer(0, id, func(it *Item, _ uint64) { note(it) }) }

	add("1", 1)
	add("a", 0)
	offerBatch(1)
	add("b", 0)
	add("2", 2)
	add("c", 0)
	add("3", 3)
	pipeline.OfferUnnumbered(note)
	pipeline.OfferUnnumbered(note)
	offerBatch(2)
	if want := []string{"1", "a", "b", "c", "2", "3"}; !slices.Equal(offered, want) {
		t.Errorf("the pipeline has offered %v, want %v", offered, want)
	}

	pipeline.Succeeded(2, 0)
	if through, _ := inbox.TakeSettled(); through.Number != 3 || !inbox.Empty() || pipeline.HasUnnumbered() {
		t.Errorf("the items are settled up to %d, and %d bytes are left", through.Number, inbox.Bytes())
	}
}
