package repair

import (
	"testing"

	"weir/node/replica"
)

func TestTallyFollowsTheMajorityOfTheVoters(t *testing.T) {
	members := []replica.Member{{ID: 1, Server: 11}, {ID: 2, Server: 12}, {ID: 3, Server: 13}, {ID: 4, Server: 14, Learner: true}}
	const right, wrong = 7, 8
	var tally digestTally
	judge := func(want tallyResult, digest uint64) {
		t.Helper()
		if got, its := tally.Count(100, members); got != want || its != digest {
			t.Fatalf("verdict %d with digest %d, want %d with %d", got, its, want, digest)
		}
	}
	judge(tallyOpen, 0)
	tally.Note(100, 11, wrong)
	tally.Note(100, 14, wrong) // has no vote
	judge(tallyOpen, 0)
	tally.Note(100, 12, right)
	judge(tallyOpen, 0)
	tally.Note(100, 13, 9)
	judge(tallySplit, 0)
	tally.Note(100, 13, right)
	judge(tallyAgreed, right)
	for i := range uint64(tallyRoundsMax) {
		tally.Note(200+i, 11, right)
	}
	if _, known := tally.Of(100, 11); known || tally.Note(100, 11, right) {
		t.Fatal("the oldest entry is remembered beyond the bound")
	}
	if _, known := tally.Of(200, 11); !known {
		t.Fatal("a newer entry is forgotten")
	}
}
