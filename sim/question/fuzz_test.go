package question_test

import (
	"testing"

	"weir/sim/question"
)

// A run holds its question as text, so every question that Parse accepts has to survive being written out.
func FuzzParse(f *testing.F) {
	f.Add(full)
	f.Add("streams: [{name: A}]\nclients: [{publish: A}]\nrandom_faults: 3\n")

	f.Fuzz(func(t *testing.T, text string) {
		q, err := question.Parse([]byte(text))
		if err != nil {
			return
		}

		again, err := question.Parse([]byte(q.String()))
		if err != nil {
			t.Fatalf("%v, in:\n%s", err, q)
		}
		if again.String() != q.String() {
			t.Errorf("%s\nbecomes\n%s", q, again)
		}
		if question.Of(q.Plan(1)) == nil {
			t.Errorf("the run of seed 1 has no valid question:\n%s", q)
		}
	})
}
