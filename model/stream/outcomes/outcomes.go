// Package outcomes remembers what became of the publishes that other servers have forwarded to the leaders of a stream.
//
// When a leader dies, the server of a client does not know which of its unanswered publishes are stored. Sending them again could store
// them twice. So the log names the sender of each forwarded publish (command.Forwarded), and every replica notes the results as it applies
// the log. Whichever replica leads next can then tell the sender exactly which publishes were applied, and that the others never will be.
// These are the client sessions of section 6.3 of the Raft thesis, with servers as the clients.
//
// From rules.ResultsSaved on, checkpoints and snapshots hold the results. A replica that has loaded an older checkpoint lacks the results
// of the entries in it, so replicas may differ. No command reads the results, the digest of the stream leaves them out, and each Report says
// which publishes it covers.
package outcomes

import (
	"cmp"
	"slices"
	"time"

	"weir/model/command"
	"weir/model/deadline"
	"weir/model/effect"
	"weir/model/fields"
	"weir/model/jsapi"
	"weir/spec/ident"
)

// Bounds on what a replica keeps for one sender. Each publish tells the replicas which results its sender no longer needs, so they normally
// keep only as many as there are publishes under way.
const (
	// ResultsMax is above the number of publishes of which a server may keep copies, as package forward checks. The publishes that are
	// simply stored one after the other take one Result together.
	ResultsMax = 640 << 10
	// bytesMax bounds their memory. It matters only if refusals quote long message IDs.
	bytesMax = ResultsMax * 2 * resultBytes
)

// resultBytes is the size of a Result without its texts.
const resultBytes = 56

// Nothing says that the last results of a sender have arrived. If they take more than idleBytes, they are dropped after idleNanos, which is
// several times as long as a sender waits for a report.
const (
	idleBytes = 16 << 10
	idleNanos = int64(time.Minute)
)

// bootsMax bounds the processes of one server that a Table knows. Only one of them runs, but it need not be the last one in the log: a
// leader may read the publishes of a dead process late.
const bootsMax = 4

// spareResults is the capacity that a sender keeps after a burst.
const spareResults = 64

// Result is the result of Count publishes with consecutive numbers. If there are several, all were stored, at consecutive sequences.
type Result struct {
	// Number is the number of the first publish; see command.Sender.
	Number, Count uint64
	// Seq, Duplicate, Total and Err are those of the first publish's effect.Result.
	Seq       uint64
	Duplicate bool         `json:",omitempty"`
	Total     string       `json:",omitempty"`
	Err       *jsapi.Error `json:",omitempty"`
}

func (r *Result) plain() bool { return !r.Duplicate && r.Total == "" && r.Err == nil }

// end returns the number behind the last publish.
func (r *Result) end() uint64 { return r.Number + r.Count }

// cost estimates the memory of a result.
func (r *Result) cost() int {
	bytes := resultBytes + len(r.Total)
	if r.Err != nil {
		bytes += len(r.Err.Description)
	}
	return bytes
}

// compareToNumber orders a result before, at or behind a number.
func compareToNumber(r Result, number uint64) int {
	if r.end() <= number {
		return -1
	}
	return max(cmp.Compare(r.Number, number), 0)
}

// Table has the results that one replica knows. The zero value is empty.
type Table struct {
	senders []sender
}

// Note records the results of the publishes that a Forwarded command names. runs is its Payload, and effects are those of its entry so
// far. index and now are the position and the time of the entry.
func (t *Table) Note(runs []byte, effects []effect.Effect, index uint64, now int64) {
	reader := fields.NewReader(runs)
	for run := (command.Run{}); run.Next(&reader); {
		s := t.senderOf(&run.Sender)
		s.lastIndex = index
		s.lastTime = now
		effects = s.noteRun(&run, effects)
	}
}

// senderOf returns the record of a process, and adds one if there is none.
func (t *Table) senderOf(from *command.Sender) *sender {
	if s := t.find(from.Server, from.Boot); s != nil {
		return s
	}

	// A server that has restarted asks for nothing that its earlier processes sent.
	ofServer := func(s sender) bool { return s.server == from.Server }
	boots := 0
	for i := range t.senders {
		if s := &t.senders[i]; ofServer(*s) {
			s.forget(len(s.results()))
			boots++
		}
	}
	if boots >= bootsMax {
		oldest := slices.IndexFunc(t.senders, ofServer)
		t.senders = slices.Delete(t.senders, oldest, oldest+1)
	}

	t.senders = append(t.senders, sender{server: from.Server, boot: from.Boot})
	return &t.senders[len(t.senders)-1]
}

func (t *Table) find(server ident.Server, boot uint64) *sender {
	for i := range t.senders {
		if s := &t.senders[i]; s.server == server && s.boot == boot {
			return s
		}
	}
	return nil
}

// Empty reports whether no forwarded publish has been noted.
func (t *Table) Empty() bool { return len(t.senders) == 0 }

// Deadline returns when Expire has something to drop, in Unix nanoseconds, or 0.
func (t *Table) Deadline() (earliest int64) {
	for i := range t.senders {
		earliest = deadline.Earliest(earliest, t.senders[i].deadline())
	}
	return earliest
}

// Expire drops the results that a sender has left behind after a burst. It reports whether the Table has changed.
func (t *Table) Expire(now int64) (changed bool) {
	for i := range t.senders {
		s := &t.senders[i]
		if at := s.deadline(); at != 0 && at <= now {
			s.forget(len(s.results()))
			changed = true
		}
	}
	return changed
}

// Forget drops all results, as if every sender had exceeded its bounds.
func (t *Table) Forget() {
	for i := range t.senders {
		t.senders[i].forget(len(t.senders[i].results()))
	}
}

// Erase drops the results that may tell something of an erased message: its counter total, or its ID in the refusal of another publish. It
// reports whether the Table has changed.
func (t *Table) Erase(seq uint64) (changed bool) {
	return t.EraseAll(func(other uint64) bool { return other == seq })
}

// EraseAll is Erase for all messages for whose sequences erased returns true.
func (t *Table) EraseAll(erased func(seq uint64) bool) (changed bool) {
	for i := range t.senders {
		s := &t.senders[i]
		for position, r := range slices.Backward(s.results()) {
			hasTotal := r.Total != "" && erased(r.Seq)
			quotesID := r.Err != nil && r.Err.ErrCode == jsapi.CodeStreamWrongLastMsgID
			if hasTotal || quotesID {
				s.forget(position + 1)
				changed = true
				break
			}
		}
	}
	return changed
}

// Report is what a replica knows of the publishes of one sender.
type Report struct {
	// Results are in the order of their numbers.
	Results []Result
	// Applied is the index that the replica has applied. A publish that has no result is in no entry between CompleteAfter and Applied.
	CompleteAfter, Applied uint64
	// Forgotten is the highest number whose result was dropped although the sender had not confirmed it. A publish with a higher number and
	// without a result is in no entry between the rise of the stream to rules.ResultsSaved and Applied.
	Forgotten uint64 `json:",omitempty"`
}

// Report returns the results of a process's publishes from a number on. They are valid until the Table changes. The replica has applied the
// entries behind loaded itself, up to applied.
func (t *Table) Report(server ident.Server, boot, oldest, loaded, applied uint64) Report {
	report := Report{CompleteAfter: loaded, Applied: applied}
	if s := t.find(server, boot); s != nil {
		needed, _ := slices.BinarySearchFunc(s.results(), oldest, compareToNumber)
		report.Results = s.results()[needed:]
		report.CompleteAfter = max(loaded, s.forgottenIndex)
		report.Forgotten = s.forgotten
	}
	return report
}

// Find returns the result of one publish, with a Count of 1, if it has been applied.
func (r *Report) Find(number uint64) (Result, bool) {
	i, found := slices.BinarySearchFunc(r.Results, number, compareToNumber)
	if !found {
		return Result{}, false
	}

	result := r.Results[i]
	result.Seq += number - result.Number
	result.Number = number
	result.Count = 1
	return result, true
}

// Passed reports whether a publish with a higher number has been applied.
func (r *Report) Passed(number uint64) bool {
	return len(r.Results) > 0 && r.Results[len(r.Results)-1].end() > number+1
}
