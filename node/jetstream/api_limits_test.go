package jetstream

import (
	"testing"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/node/internal/limits"
	"weir/node/replica"
)

func TestRequestsThatWaitAtABarrierAreBoundedInBytes(t *testing.T) {
	const size, fit = 1 << 20, WaitingBytesMax >> 20
	s, b := startBackend()
	for range 2 { // what has been answered counts no more
		b.Propose(s.Stream.ID, &command.Command{Kind: command.Tick}, func(*effect.Effect) {})
		answered, refused := 0, 0
		for range fit + 1 {
			b.Barrier(s.Stream.ID, "A", size, func(err *jsapi.Error) {
				if err == nil {
					answered++
				} else if jsapi.CodeInsufficientResources.Is(err) {
					refused++
				}
			})
		}
		if s.Sync(); answered != fit || refused != 1 {
			t.Fatalf("%d requests were answered and %d refused, want %d and 1", answered, refused, fit)
		}
		if n := b.step.Limits.Total(limits.RequestBytes); n == 0 {
			t.Errorf("the limit was reported %d times", n)
		}
	}
}

func TestOneAccountLeavesReadsOfTheCatalogToOthers(t *testing.T) {
	s, b := startBackend()
	b.Propose(meta.Group, new(meta.EndRestore(99, false)), func(*effect.Effect) {})
	for range replica.ReadsMax {
		b.Barrier(meta.Group, "A", 0, func(*jsapi.Error) {})
	}
	got := jsapi.CodeBadRequest.Err()
	b.Barrier(meta.Group, "B", 0, func(err *jsapi.Error) { got = err })
	if s.Sync(); got != nil {
		t.Errorf("the other account gets %v", got)
	}
}

func TestNoAccountFillsTheCatalog(t *testing.T) {
	all := 0
	for _, want := range []int{90_000, 9_000, 900} {
		own := 0
		for ; !crowdsOut(own, all); all++ {
			own++
		}
		if own != want {
			t.Errorf("an account gets %d streams, want %d", own, want)
		}
	}
}
