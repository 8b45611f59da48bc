package repair

import (
	"slices"

	"weir/node/replica"
	"weir/spec/ident"
)

// digestTally compares the states of a group's replicas. Each server reports its digest at the same entries; the digest of a majority of
// the voters wins, even against the leader. The zero value is ready to use.
type digestTally struct {
	// rounds are the newest entries for which a digest was reported, ascending by index.
	rounds []tallyRound
}

type tallyRound struct {
	index    uint64
	reported []reportedDigest
}

type reportedDigest struct{ server, digest uint64 }

// tallyRoundsMax bounds the entries that a digestTally remembers: a replica that lags behind reports its digests later than the others.
const tallyRoundsMax = 8

//go:generate go tool stringer -type=tallyResult,Standing -output=enum_string.go

// tallyResult is the state of the comparison at one entry.
type tallyResult uint8

const (
	// tallyOpen means that there is no majority yet, and that voters are missing.
	tallyOpen tallyResult = iota
	// tallyAgreed means that a majority of the voters has one digest.
	tallyAgreed
	// tallySplit means that all voters have reported their digests and that no majority agrees.
	tallySplit
)

// Note takes the digest that a server has of its state at an entry. It reports false when the entry is older than all that are
// remembered.
func (t *digestTally) Note(index uint64, server ident.Server, digest uint64) bool {
	at, found := slices.BinarySearchFunc(t.rounds, index, func(r tallyRound, index uint64) int {
		switch {
		case r.index < index:
			return -1
		case r.index > index:
			return 1
		}
		return 0
	})
	if !found {
		if len(t.rounds) == tallyRoundsMax {
			if at == 0 {
				return false
			}
			t.rounds = slices.Delete(t.rounds, 0, 1)
			at--
		}
		t.rounds = slices.Insert(t.rounds, at, tallyRound{index: index})
	}
	r := &t.rounds[at]
	for i := range r.reported {
		if r.reported[i].server == uint64(server) {
			r.reported[i].digest = digest
			return true
		}
	}
	r.reported = append(r.reported, reportedDigest{uint64(server), digest})
	return true
}

// Forget removes what a server has reported: it has another state now.
func (t *digestTally) Forget(server ident.Server) {
	for i := range t.rounds {
		r := &t.rounds[i]
		r.reported = slices.DeleteFunc(r.reported, func(d reportedDigest) bool { return d.server == uint64(server) })
	}
}

// Has reports whether any server has reported a digest of an entry.
func (t *digestTally) Has(index uint64) bool {
	return slices.ContainsFunc(t.rounds, func(r tallyRound) bool { return r.index == index })
}

// Of returns the digest that a server has reported of an entry.
func (t *digestTally) Of(index uint64, server ident.Server) (digest uint64, ok bool) {
	for i := range t.rounds {
		if t.rounds[i].index != index {
			continue
		}
		for _, d := range t.rounds[i].reported {
			if d.server == uint64(server) {
				return d.digest, true
			}
		}
	}
	return 0, false
}

// Count counts the voters among the members, and returns the digest of the majority when there is one.
func (t *digestTally) Count(index uint64, members []replica.Member) (tallyResult, uint64) {
	voters, reported := 0, 0
	for _, m := range members {
		if m.Learner {
			continue
		}
		voters++
		if _, ok := t.Of(index, m.Server); ok {
			reported++
		}
	}
	for _, m := range members {
		candidate, ok := t.Of(index, m.Server)
		if !ok || m.Learner {
			continue
		}
		equal := 0
		for _, other := range members {
			if digest, ok := t.Of(index, other.Server); ok && !other.Learner && digest == candidate {
				equal++
			}
		}
		if equal > voters/2 {
			return tallyAgreed, candidate
		}
	}
	if voters > 0 && reported == voters {
		return tallySplit, 0
	}
	return tallyOpen, 0
}
