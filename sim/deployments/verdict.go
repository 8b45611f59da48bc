package deployments

import (
	"fmt"
	"slices"
	"time"
)

// exception is a passage of the manual that permits what a rule forbids.
type exception struct{ page, words string }

// exceptions has all that rules.go declares.
var exceptions []exception

func limitation(words string) exception { return declare(exception{"limitations.md", words}) }
func guarantee(words string) exception  { return declare(exception{"guarantees.md", words}) }

func declare(e exception) exception {
	exceptions = append(exceptions, e)
	return e
}

// verdict is the result of applying the rules to a ledger.
type verdict struct {
	*ledger
	now time.Time
	// findings has the first breach of each rule.
	findings []finding
	// applied counts how often each rule had something to demand, and excepted how often each exception held.
	applied  map[string]int
	excepted map[exception]int
	// load has what each stream may have been sent.
	load map[*stream]load
}

type finding struct{ rule, detail string }

func (f finding) String() string { return fmt.Sprintf("the rule %s is broken: %s", f.rule, f.detail) }

type load struct{ messages, bytes int }

// overheadBytes is more than a stream counts for the subject and the headers of a message.
const overheadBytes = 300

func newVerdict(l *ledger) *verdict {
	v := &verdict{ledger: l, now: time.Now(), applied: map[string]int{}, excepted: map[exception]int{}, load: map[*stream]load{}}
	for _, s := range l.streams {
		var sum load
		for _, m := range l.messages {
			n := len(l.ways(s, m))
			sum.messages, sum.bytes = sum.messages+n, sum.bytes+n*(m.number("size")+overheadBytes)
		}
		v.load[s] = sum
	}
	return v
}

// demand records a breach of a rule unless it holds, and returns holds.
func (v *verdict) demand(rule string, holds bool, format string, args ...any) bool {
	v.applied[rule]++
	if !holds && !v.breaks(rule) {
		v.findings = append(v.findings, finding{rule, fmt.Sprintf(format, args...)})
	}
	return holds
}

// breaks reports whether a rule is broken. The verdict of a story that could not be played is nil, and breaks none.
func (v *verdict) breaks(rule string) bool {
	return v != nil && slices.ContainsFunc(v.findings, func(f finding) bool { return f.rule == rule })
}

// except returns whether an exception applies, and counts that.
func (v *verdict) except(e exception, applies bool) bool {
	if applies {
		v.excepted[e]++
	}
	return applies
}

// overflows reports whether a stream may have been sent more than a limit on its messages or bytes. Each message can cause a second one: a
// schedule its firing, an expiry its marker, a failure its dead letter.
func (v *verdict) overflows(s *stream) bool {
	exceeds := func(c step, limit string, amount int) bool { return c.has(limit) && 2*amount > c.number(limit) }
	return slices.ContainsFunc(s.configs, func(c step) bool {
		return exceeds(c, "max_msgs", v.load[s].messages) || exceeds(c, "max_msgs_per_subject", v.load[s].messages) || exceeds(c, "max_bytes", v.load[s].bytes)
	})
}

// hasRoom reports whether a message is within all that a stream and its server accept.
func (v *verdict) hasRoom(s *stream, m *message) bool {
	tooLarge := s.ever("max_msg_size", "max_bytes") && m.has("size")
	return !s.ever("sealed", "allow_msg_counter") && !tooLarge && !(s.ever("discard") && v.overflows(s)) && !v.crowded()
}

// crowded reports whether the streams may have filled the storage. Sessions of MQTT clients have no right to do that.
func (v *verdict) crowded() bool {
	stored := 0
	for _, other := range v.streams {
		stored += v.load[other].bytes
	}
	return v.storageIsShort() && stored > smallStore/4
}
