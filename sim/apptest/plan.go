//go:build unix

package apptest

import (
	"cmp"
	"slices"
	"time"

	"weir/sim/internal/testcluster"
)

// attack is a fault that is worth trying on the messages of some verbs.
type attack struct {
	fault
	message testcluster.Message
	verbs   []string
}

var writes, acks = []string{"publish", "put", "delete"}, []string{"ack", "nak", "term"}

// attacks has the likeliest and quickest first. The calls that manage streams get no faults, because tests do not retry their set-up.
var attacks = []attack{
	{fault{Do: lose}, testcluster.Answer, writes},
	{fault{Do: lose}, testcluster.Answer | testcluster.Request, []string{"reply"}},
	{fault{Do: lose}, testcluster.Ack, acks},
	{fault{Do: crash}, testcluster.Request, writes},
	{fault{Do: crash}, testcluster.Answer, writes},
	{fault{Do: crash}, testcluster.Ack, acks},
	{fault{Do: hold, Overtaken: 1}, testcluster.Request, writes},
	{fault{Do: lose}, testcluster.Request, writes},
	{fault{Do: lose}, testcluster.Answer, []string{"get"}},
	{fault{Do: lose}, testcluster.Delivery, []string{"receive"}},
	{fault{Do: crash, After: true}, testcluster.Ack, []string{"ack"}}, // the work that follows an early ack need not involve NATS
	{fault{Do: hold, Overtaken: 2}, testcluster.Request, writes},
	{fault{Do: hold}, testcluster.Request, writes},
}

// The rounds of a search, in their order. The simplest cases come first, and a pair begins with a fault that has passed alone. So a failure
// needs no shrinking.
const (
	roundFirst    = iota // the first message of each kind
	roundRecovery        // a second fault, at an operation that only a fault has caused
	roundSecond
	roundLastButOne
	roundLast
	roundSubjects // the first message of each subject that a kind has merged with others
	roundRetries  // a second fault, at the retry of the struck operation or at the next read
	roundRest     // all other messages, the early ones first
)

// entry is a case that waits for its run.
type entry struct {
	round  int
	faults faults
}

// plan is the queue of the cases that a search has yet to try.
type plan struct {
	*vocabulary
	options  *Options
	holdTime time.Duration
	// usual has the kinds that occur without faults.
	usual map[kind]bool
	// reached counts, for each other kind, the faults after which it has got faults of its own.
	reached map[kind]int
	queue   []entry
}

const (
	// clientTimeout is how long most libraries wait for an answer.
	clientTimeout = 5 * time.Second
	// waysToRecovery is the number of different faults after which a piece of recovery code is tried early.
	waysToRecovery = 2
)

// newPlan returns all cases with one fault, given the runs without faults.
func newPlan(o *Options, plain []result) *plan {
	p := &plan{vocabulary: learnVocabulary(plain), options: o, usual: map[kind]bool{}, reached: map[kind]int{}}
	var kinds []kind
	// A count may differ between runs. The lowest is the one that a run is likely to reach.
	counts := map[kind]int{}
	for _, r := range plain {
		p.holdTime = max(p.holdTime, holdTimeOf(r))
		for _, m := range r.Messages {
			p.usual[p.kindOf(m)] = true
		}
		order, positions := p.group(p.targets(r, 0))
		for _, k := range order {
			if counts[k] == 0 {
				kinds, counts[k] = append(kinds, k), len(positions[k])
			}
			counts[k] = min(counts[k], len(positions[k]))
		}
	}

	planned := map[fault]bool{}
	add := func(round int, nth func(kind) int) {
		for _, f := range p.aim(kinds, func(k kind) int { return min(nth(k), counts[k]) }) {
			if !planned[f] {
				planned[f], p.queue = true, append(p.queue, entry{round, faults{f}})
			}
		}
	}
	add(roundFirst, func(kind) int { return 1 })
	add(roundSecond, func(kind) int { return 2 })
	add(roundLastButOne, func(k kind) int { return counts[k] - 1 })
	add(roundLast, func(k kind) int { return counts[k] })

	_, messages := p.group(p.targets(plain[0], 0))
	for n := 2; n < manyValues; n++ {
		add(roundSubjects, func(k kind) int { return firstOfSubject(messages[k], n) })
	}
	most := 0
	for _, k := range kinds {
		most = max(most, counts[k])
	}
	for nth := 3; nth <= min(most, occurrencesMax); nth++ {
		add(roundRest, func(kind) int { return nth })
	}
	return p
}

// occurrencesMax bounds the messages of one kind that get faults, apart from the last two. No search gets that far.
const occurrencesMax = 10_000

// holdTimeOf returns a time that outlasts the timeouts of a client, and the ack waits and leases of a run.
func holdTimeOf(r result) time.Duration { return max(clientTimeout, r.Expiry) + 2*time.Second }

// firstOfSubject returns the number of the message with which the nth different subject first occurs, or 0. Subjects with IDs do not count.
func firstOfSubject(messages []testcluster.Recorded, n int) int {
	seen := map[string]bool{}
	for i, m := range messages {
		if subject := m.Operation.Subject; !hasDigit(subject) {
			if seen[subject] = true; len(seen) == n {
				return i + 1
			}
		}
	}
	return 0
}

// targets returns the messages of a run that follow some faults and may get one. It spares the code that judges the run, because tests do not
// retry their checks. That code is the test if there are services, and otherwise whatever follows the last write or ack.
func (p *plan) targets(r result, afterFaults int) []testcluster.Recorded {
	messages, hasServices := r.Messages, len(p.options.Services) > 0
	for !hasServices && len(messages) > 0 && slices.Contains([]string{"get", "receive", "call"}, messages[len(messages)-1].Operation.Verb) {
		messages = messages[:len(messages)-1]
	}
	return slices.DeleteFunc(slices.Clone(messages), func(m testcluster.Recorded) bool {
		return m.Faults < afterFaults || m.Operation.Verb == "call" || hasServices && m.Process == testName
	})
}

// group returns the kinds of some messages in the order in which they first occur, and the messages of each.
func (p *plan) group(messages []testcluster.Recorded) (order []kind, byKind map[kind][]testcluster.Recorded) {
	byKind = map[kind][]testcluster.Recorded{}
	for _, m := range messages {
		k := p.kindOf(m)
		if byKind[k] = append(byKind[k], m); len(byKind[k]) == 1 {
			order = append(order, k)
		}
	}
	return order, byKind
}

// aim returns the faults that fit some kinds. nth chooses the message of each kind, or none with 0.
func (p *plan) aim(kinds []kind, nth func(kind) int) (fitting []fault) {
	for _, a := range attacks {
		if !slices.Contains(p.options.Faults, a.Do) {
			continue
		}
		for _, k := range kinds {
			f := a.fault
			f.Message, f.Operation, f.Process = k.message.String(), k.operation, k.process
			if k.message&a.message == 0 || !slices.Contains(a.verbs, f.verb()) || f.Do == crash && f.Process == testName {
				continue
			}
			if f.Do == hold {
				f.Seconds = p.holdTime.Seconds()
			}
			if f.Nth = nth(k); f.Nth > 0 {
				fitting = append(fitting, f)
			}
		}
	}
	return fitting
}

// next removes and returns the first case. The queue must not be empty.
func (p *plan) next() faults {
	c := p.queue[0].faults
	p.queue = p.queue[1:]
	return c
}

// add puts a case at the end of its round.
func (p *plan) add(round int, c faults) {
	at, _ := slices.BinarySearchFunc(p.queue, round+1, func(e entry, round int) int { return cmp.Compare(e.round, round) })
	p.queue = slices.Insert(p.queue, at, entry{round, c})
}

// drop removes some cases, and returns how many.
func (p *plan) drop(unwanted func(faults) bool) int {
	before := len(p.queue)
	p.queue = slices.DeleteFunc(p.queue, func(e entry) bool { return unwanted(e.faults) })
	return before - len(p.queue)
}

// survived adapts the plan to a run that has met all its faults and has passed.
func (p *plan) survived(r result) {
	// If too few others have written to end a hold, then a hold that waits for more of them is the same run.
	if held := r.faults.last(); held.Overtaken > 0 && !slices.Contains(r.Overtaken, len(r.faults)-1) {
		p.drop(func(c faults) bool {
			c = slices.Clone(c)
			waitsLonger := c.last().Overtaken == 0 || c.last().Overtaken > held.Overtaken
			c[len(c)-1].Overtaken = held.Overtaken
			return waitsLonger && slices.Equal(c, r.faults)
		})
	}
	if len(r.faults) == 1 {
		p.aimAtRecovery(r)
	}
}

// aimAtRecovery adds the pairs that begin with a fault that the program has survived.
func (p *plan) aimAtRecovery(r result) {
	first, next := r.faults[0], func(kind) int { return 1 }
	kinds, messages := p.group(p.targets(r, 1))
	var retries []kind
	hasRead := false
	for _, k := range kinds {
		switch isRead := messages[k][0].Operation.Verb == "get"; {
		case !p.usual[k]:
			// Many faults lead to the same code, and must not crowd out the single faults.
			round := roundRecovery
			if p.reached[k]++; p.reached[k] > waysToRecovery {
				round = roundRest
			}
			for _, second := range p.aim([]kind{k}, next) {
				p.add(round, faults{first, second})
			}
		case k.process != first.Process:
		case k.operation == first.Operation:
			retries = append(retries, k)
		case isRead && k.message == testcluster.Answer && !hasRead: // a program may look whether its write has been stored
			retries, hasRead = append(retries, k), true
		}
	}

	for _, second := range p.aim(retries, next) {
		if first.Nth == 1 && first.Do == lose && second.Do != hold {
			p.add(roundRetries, faults{first, second})
		}
	}
}
