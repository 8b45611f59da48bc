package recording

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"weir/linearizability/check"
	"weir/linearizability/history"
	"weir/linearizability/witness"
	"weir/sim"
	"weir/sim/trace"
)

// lostMessage finds the stream and the sequence in the words of the checkers of histories and of users' plans.
var lostMessage = regexp.MustCompile(`^(\S+?):? .*(?:was stored at|was acknowledged at|with sequence) (\d+)`)

// loss returns the harm of a run whose first finding is a lost message, or else nil. A checker notices a loss only in its final
// read-back, where there is nothing to see. So loss looks for the moment at which a server began to lead without the message.
func (b *builder) loss(result *sim.Result) *Harm {
	if result.Class() != string(check.Lost) {
		return nil
	}
	words := lostMessage.FindStringSubmatch(result.Findings[0].Detail)
	if words == nil {
		return nil
	}
	stream := words[1]
	seq, _ := strconv.ParseUint(words[2], 10, 64) // digits that a checker has printed

	r, states := b.out, &b.out.States
	acknowledged, known := b.acknowledgement(result, stream, seq)
	stored := r.storing(stream, seq, acknowledged.Call)
	if stored == None {
		return nil
	}
	if !known {
		acknowledged = r.stepAt(stored, fmt.Sprintf("stores message %d, which is acknowledged", seq))
	}

	how := "it is missing at the end of the run"
	lost := Step{Lane: states.Lane[stored], Call: r.End, Return: r.End}
	if successor := r.leadingWithout(stored); successor != None {
		lost = r.stepAt(successor, "")
		way := r.wayToLead(lost.Lane, states.Event[stored], states.Event[successor])
		how = fmt.Sprintf("%s %s without it", r.Lanes[lost.Lane].Name, way)
	}
	lost.Text = fmt.Sprintf("message %d is lost: %s", seq, how)
	return &Harm{
		Class: string(witness.Lost), Group: r.Groups[states.Group[stored]].Name, Steps: []Step{acknowledged, lost},
		Sentence: fmt.Sprintf("message %d of stream %s was acknowledged to its publisher, but %s", seq, stream, how),
	}
}

// acknowledgement returns the first publish that was given a sequence. The history lacks the clients of a user's plan.
func (b *builder) acknowledgement(result *sim.Result, stream string, seq uint64) (Step, bool) {
	for _, op := range result.Seen.History.Records {
		if op.Stream == stream && op.Seq == seq && op.Outcome == history.OK && op.Stored() {
			text := fmt.Sprintf("the publish of message %d is acknowledged", seq)
			return Step{Lane: b.client(b.numbers[uint64(op.Client)]), Call: op.Call, Return: op.Return, Text: text}, true
		}
	}
	return Step{}, false
}

// storing returns the first state, from a time on, in which a replica has reached a sequence, or None.
func (r *Recording) storing(stream string, seq uint64, from int64) int {
	s := &r.States
	for i, event := range s.Event {
		if r.Groups[s.Group[i]].Stream == stream && s.Last[i] >= seq && r.timeOf(event) >= from {
			return i
		}
	}
	return None
}

// leadingWithout returns the first later state of a leader whose log lacks the last entry that a state has applied, or None. The leader's
// messages would not tell, because a new leader may have yet to apply that entry.
func (r *Recording) leadingWithout(stored int) int {
	s := &r.States
	index := s.Applied[stored]
	wanted, compacted := r.entryAt(stored, index)
	if compacted {
		return None
	}
	for i := stored + 1; i < len(s.Event); i++ {
		if s.Group[i] != s.Group[stored] || s.Role[i] != leader {
			continue
		}
		if held, compacted := r.entryAt(i, index); !compacted && held != wanted {
			return i
		}
	}
	return None
}

// logEntry tells the entries at one index apart. The term alone does not, because a server that loses its log may use a term again.
type logEntry struct {
	term uint64
	text int
}

// entryAt returns the entry that the replica of a state has at an index of its log, or the zero value.
func (r *Recording) entryAt(state int, index uint64) (entry logEntry, compacted bool) {
	s, l := &r.States, &r.Logs
	changes, _ := slices.BinarySearch(l.Event, s.Event[state]+1)
	for i := changes - 1; i >= 0; i-- {
		switch {
		case l.Lane[i] != s.Lane[state] || l.Group[i] != s.Group[state]:
		case index <= l.Base[i]:
			return logEntry{}, true
		case index >= l.From[i]+uint64(len(l.Terms[i])):
			return logEntry{}, false
		case index >= l.From[i]:
			return logEntry{l.Terms[i][index-l.From[i]], l.Texts[i][index-l.From[i]]}, false
		}
	}
	return logEntry{}, false
}

// wayToLead says how a server has come to lead between two events.
func (r *Recording) wayToLead(lane, after, until int) string {
	way := "becomes the leader"
	for i := after + 1; i <= until && i < len(r.Events.Code); i++ {
		switch code := trace.Code(r.Events.Code[i]); {
		case r.Events.Lane[i] != lane:
		case code == trace.Crash && strings.HasPrefix(r.Texts[r.Events.Text[i]], losesPower):
			return "restarts after a power cut and leads"
		case code == trace.Boot:
			way = "restarts and leads"
		}
	}
	return way
}

func (r *Recording) stepAt(state int, text string) Step {
	at := r.timeOf(r.States.Event[state])
	return Step{Lane: r.States.Lane[state], Call: at, Return: at, Text: text}
}

func (r *Recording) timeOf(event int) (at int64) {
	for _, since := range r.Events.At[:min(event+1, len(r.Events.At))] {
		at += since
	}
	return at
}
