package devices

import (
	"math"
	"testing"
)

func TestRetainedMessagesAreJudgedAsRegisters(t *testing.T) {
	const never = math.MaxInt64
	write := func(value int, call, answer int64) *access {
		return &access{write: true, value: value, call: call, answer: answer}
	}
	read := func(value int, call, answer int64) *access { return &access{value: value, call: call, answer: answer} }
	for name, c := range map[string]struct {
		history []*access
		want    bool
	}{
		"a read during a write sees the old value": {[]*access{write(1, 0, 1), write(2, 2, 5), read(1, 3, 4)}, true},
		"a read after a write sees the old value":  {[]*access{write(1, 0, 1), write(2, 2, 3), read(1, 4, 5)}, false},
		"an unanswered write takes effect late":    {[]*access{write(1, 0, never), write(2, 2, 3), read(2, 4, 5), read(1, 6, 7)}, true},
		"an unanswered write is seen and undone":   {[]*access{write(1, 0, 1), write(2, 2, never), read(2, 4, 5), read(1, 6, 7)}, false},
		"a read has no answer":                     {[]*access{write(1, 0, 1), read(0, 2, never)}, true},
		"a value was never written":                {[]*access{write(1, 0, 1), read(0, 2, 3)}, false},
	} {
		if got := linearizable(c.history, 0); got != c.want {
			t.Errorf("%s: linearizable is %v", name, got)
		}
	}
}
