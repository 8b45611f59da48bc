package forward

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"weir/model/consumer"
)

// passEveryOther passes on count deliveries of a consumer that has a second worker on another server.
func (p *passedOn) passEveryOther(name string, count int) {
	last := p.entry(1, []byte(name))
	for range count {
		p.advance(last, consumer.Position{Consumer: last.Last.Consumer + 2, Stream: last.Last.Stream + 2})
	}
}

func TestRangesNameExactlyTheDeliveriesThatCreditCanCover(t *testing.T) {
	for seed := range uint64(20) {
		random := rand.New(rand.NewPCG(seed, 0))
		var p passedOn
		var at consumer.Position
		var delivered []uint64
		passedHere := map[uint64]bool{}
		here := false
		for range consumer.CreditMax + random.IntN(3000) {
			at.Consumer++
			at.Stream += 1 + random.Uint64N(300) // the consumer has a filter
			delivered = append(delivered, at.Stream)
			if random.Uint64N(seed/4+1) == 0 {
				here = !here
			}
			if here {
				passedHere[at.Stream] = true
				p.advance(p.entry(1, []byte("C")), at)
			}
		}

		answers, _ := parsePassed(p.answer(1, []string{"C"}), 1)
		for _, seq := range delivered[len(delivered)-consumer.CreditMax:] {
			if _, named := answers[0].RangeAround(seq); named != passedHere[seq] {
				t.Fatalf("seed %d: message %d is named: %t, and was passed on: %t", seed, seq, named, passedHere[seq])
			}
		}
	}
}

func TestResetOrRedeliveryBeginsNewRanges(t *testing.T) {
	for what, at := range map[string]consumer.Position{"reset": {Consumer: 1, Stream: 50}, "redelivery": {Consumer: 21, Stream: 3}} {
		var p passedOn
		p.passEveryOther("C", 10)
		got := extendRanges(p.through(consumerName{1, "C"}).Ranges, at)
		if want := extendRanges(nil, at); !slices.Equal(got, want) {
			t.Errorf("after a %s the ranges are %v, want %v", what, got, want)
		}
	}
}

func TestRangesOfABusyConsumerStopGrowing(t *testing.T) {
	var p passedOn
	allocs := testing.AllocsPerRun(1, func() { p.passEveryOther("C", 10*consumer.CreditMax) })
	if allocs > 0 || p.rangesRoom > 2*consumer.CreditMax {
		t.Errorf("%v allocations, and room for %d ranges", allocs, p.rangesRoom)
	}
}

func TestRangesOfAServerAreBounded(t *testing.T) {
	const each = 500
	var p passedOn
	for i := range 2 * rangesMax / each {
		p.passEveryOther(fmt.Sprint(i), each)
	}

	room := 0
	for key, last := range p.recent {
		room += cap(last.Ranges)
		if last.Last.Consumer != 2*each {
			t.Fatalf("the last delivery of consumer %s is %+v", key.name, last.Last)
		}
	}
	if room > rangesMax {
		t.Errorf("there is room for %d ranges", room)
	}
}

func TestFullAnswerHasTheNewestRangesOfEachConsumer(t *testing.T) {
	const each = 500
	var p passedOn
	var names []string
	for i := range 2 * answerRangesMax / each {
		names = append(names, fmt.Sprint(i))
		p.passEveryOther(names[i], each)
	}

	answers, _ := parsePassed(p.answer(1, names), len(names))
	total := 0
	for i, passed := range answers {
		total += len(passed.Ranges)
		if _, named := passed.RangeAround(2 * each); !named {
			t.Fatalf("the last range of consumer %d is missing", i)
		}
	}
	if total > answerRangesMax || total < answerRangesMax/2 {
		t.Errorf("the answer has %d ranges", total)
	}
}

func TestRangesThatAreCutShortAreIgnored(t *testing.T) {
	answer := append(binary.AppendUvarint([]byte{5, 77}, math.MaxUint64), 5, 0, 77, 0, 1)
	if got, known := parsePassed(answer, 1); !known || got[0].Ranges != nil {
		t.Errorf("%v is read as %+v, known: %t", answer, got, known)
	}
}
