package outcomes

import (
	"slices"

	"weir/model/command"
	"weir/model/effect"
	"weir/spec/ident"
)

// sender has the results that one process of a server may still ask for.
type sender struct {
	server ident.Server
	boot   uint64

	// list[head:] are the results, in the order of their numbers. bytes is the sum of their costs.
	list  []Result
	head  int
	bytes int

	// forgotten is Report.Forgotten.
	forgotten uint64
	// lastTime is the time of the last entry with a publish of the process, in Unix nanoseconds.
	lastTime int64
	// lastIndex is the index of that entry, and forgottenIndex what it was when results were last forgotten. No checkpoint holds these two,
	// because Report.CompleteAfter is never below the index of the checkpoint.
	lastIndex, forgottenIndex uint64
}

func (s *sender) results() []Result { return s.list[s.head:] }

// deadline returns when the results expire, or 0 if they are too few to matter.
func (s *sender) deadline() int64 {
	if s.bytes <= idleBytes {
		return 0
	}
	return s.lastTime + idleNanos
}

// noteRun notes the results of a run among effects, and returns the effects of later commands.
func (s *sender) noteRun(run *command.Run, effects []effect.Effect) []effect.Effect {
	confirmed := 0
	for results := s.results(); confirmed < len(results) && results[confirmed].end() <= run.Oldest; {
		confirmed++
	}
	s.drop(confirmed)

	for ; len(effects) > 0; effects = effects[1:] {
		f := &effects[0]
		position := uint64(f.Cmd)
		if f.Kind != effect.Result || position < run.First {
			continue
		}
		if position >= run.First+run.Count {
			break
		}
		s.add(run.Number+position-run.First, f)
	}

	for len(s.results()) > ResultsMax || s.bytes > bytesMax {
		s.forget(1)
	}
	return effects
}

// add notes the result of the publish with a number.
func (s *sender) add(number uint64, f *effect.Effect) {
	if n := len(s.list); n > s.head {
		last := &s.list[n-1]
		continues := number == last.end() && f.Seq == last.Seq+last.Count
		plain := !f.Duplicate && f.Total == "" && f.Err == nil
		if continues && plain && last.plain() {
			last.Count++
			return
		}
	}
	s.push(Result{Number: number, Count: 1, Seq: f.Seq, Duplicate: f.Duplicate, Total: f.Total, Err: f.Err})
}

func (s *sender) push(r Result) {
	s.list = append(s.list, r)
	s.bytes += r.cost()
}

// forget drops the oldest results although the sender has not said that it has them.
func (s *sender) forget(count int) {
	if count > 0 {
		s.forgotten = max(s.forgotten, s.results()[count-1].end()-1)
		s.forgottenIndex = s.lastIndex
		s.drop(count)
	}
}

// drop removes the oldest results.
func (s *sender) drop(count int) {
	for range count {
		s.bytes -= s.list[s.head].cost()
		s.list[s.head] = Result{}
		s.head++
	}

	// Moving the rest only when it is the smaller part keeps the cost for each result constant.
	if s.head <= len(s.list)/2 {
		return
	}
	if cap(s.list) > max(spareResults, 8*len(s.results())) {
		s.list = append([]Result(nil), s.results()...)
	} else {
		s.list = slices.Delete(s.list, 0, s.head)
	}
	s.head = 0
}
