package invariant

import "testing"

func TestSetIsWellSinceItsLastTrouble(t *testing.T) {
	r := NewHealthHistory(3)
	r.Now = 10
	for i := range 3 {
		r.Server(i, 1)
	}
	r.Now = 20
	r.Link(0, 1, 7, 0)
	if at, well := r.Together(0b011); !well || at != 20 {
		t.Errorf("two servers are well: %v since %d, want 20", well, at)
	}
	if _, well := r.Together(0b111); well {
		t.Error("servers without a session are taken for well")
	}
	r.Link(0, 1, 7, 35) // a message was lost at 35
	r.Now = 50
	r.Server(1, 0)
	if at, _ := r.Together(0b011); r.Well(1) || at != 50 {
		t.Errorf("a server that ended at 50 is well: %v, the set since %d", r.Well(1), at)
	}
}
