package marks

import (
	"testing"

	"weir/model/fields"
)

func TestIdlestRunGivesWay(t *testing.T) {
	var l List
	for run := range uint64(RunsMax) {
		l.Advance(Position{Run: run, Number: 5})
	}
	l.Advance(Position{Run: 0, Number: 7})
	l.Advance(Position{Run: RunsMax, Number: 1})

	r := fields.NewReader(l.Append(nil))
	loaded := ReadList(&r)
	if !r.Done() || loaded.Sum() != l.Sum() || loaded.Len() != RunsMax {
		t.Fatalf("a list of %d marks with the sum %x is loaded as one of %d with the sum %x", l.Len(), l.Sum(), loaded.Len(), loaded.Sum())
	}
	for _, test := range []struct {
		at     Position
		passed bool
	}{
		{at: Position{Run: 0, Number: 7}, passed: true},
		{at: Position{Run: 0, Number: 8}},
		{at: Position{Run: 1, Number: 1}},
		{at: Position{Run: 2, Number: 4}, passed: true},
		{at: Position{Run: RunsMax, Number: 1}, passed: true},
		{at: Position{}, passed: true},
	} {
		if got := loaded.Passed(test.at); got != test.passed {
			t.Errorf("Passed(%v) = %v", test.at, got)
		}
	}
}

func TestOfferLeavesTheHeaderAsItWas(t *testing.T) {
	const original = "NATS/1.0\r\nNmqtt-Pub:1\r\n\r\n"
	offer := Offer{At: Position{Run: 1 << 63, Number: 9}, After: Position{Run: 3, Number: 7}}
	marked := offer.AppendHeader(nil, []byte(original))
	if got, hdr, found := CutHeader(marked); !found || got != offer || string(hdr) != original {
		t.Errorf("%q is cut into %v and %q", marked, got, hdr)
	}

	for length := range len(marked) - len(original) + len(firstLine) {
		if _, _, found := CutHeader(marked[:length]); found {
			t.Errorf("%q has an offer", marked[:length])
		}
	}
}
