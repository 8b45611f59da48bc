// Package models holds the models that Porcupine searches with: a stream and a key. Package specification states the rules of a stream
// more plainly, so read that first.
//
// stream.go has the requests, counters.go and deliveries.go add counters and consumers, and expiry.go says when a message may leave by itself.
// shortcuts.go keeps the search small, and partial.go makes allowances for histories that lack something.
//
// Each model says which answers a correct server may give in which state. The package promises pure steps (but for the
// counting of a Budget) and states that can be hashed. It does not decide histories; see package check.
package models

import "strings"

// Budget bounds a search by the number of steps of the model instead of by time, so that the verdict of a history is
// the same on every machine. A search whose budget is exhausted has no verdict.
type Budget struct {
	// Limit is the largest number of steps.
	Limit int
	// Used is the number of steps taken so far.
	Used int
}

// spend counts a step and says whether it is still allowed. When nothing is allowed any more, the search ends soon,
// because no operation can be placed.
func (b *Budget) spend() bool {
	b.Used++
	return b.Used <= b.Limit
}

// Exhausted says that the search was cut short and its result means nothing.
func (b *Budget) Exhausted() bool { return b.Used > b.Limit }

// Covers says whether the filter matches the literal subject, by the rules of NATS: "*" stands for one token and ">"
// for one or more at the end. The judges have their own, plain form of it, because they judge the fast one.
func Covers(filter, subject string) bool {
	for {
		if filter == ">" {
			return true
		}
		f, fRest, fMore := strings.Cut(filter, ".")
		s, sRest, sMore := strings.Cut(subject, ".")
		if f != "*" && f != s {
			return false
		}
		if !fMore || !sMore {
			return fMore == sMore
		}
		filter, subject = fRest, sRest
	}
}
