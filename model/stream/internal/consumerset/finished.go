package consumerset

import (
	"math"
	"slices"

	"weir/model/consumer"
	"weir/model/fields"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/model/seqset"
	"weir/model/stream/internal/digest"
	"weir/model/stream/internal/section"
)

// A job that a worker has acknowledged stays in its work queue until each mirror and source has it too. Such a job is finished. Workers pass
// over it as if it had been removed, even if their consumer is created, reset or given other filters afterwards:
//
//	                         stored  finished  the worker has yet to get  the copy has yet to get
//	three jobs are stored    1 2 3             1 2 3                      1 2 3
//	the worker acks 1 and 3  1 2 3   1 3       2                          1 2 3
//	it is created again      1 2 3   1 3       2                          1 2 3
//	the copy acks 1 and 2    2 3     3         2                          3

// finishedSectionSeqs is the number of sequences that one section of a checkpoint covers.
const finishedSectionSeqs = 1 << 16

// FinishedJobs is the set of finished jobs. Each is stored, and no worker counts it among the messages that it has yet to deliver.
type FinishedJobs struct {
	seqs seqset.Set
	// hash is the sum of hashRange over the ranges of seqs.
	hash  uint64
	dirty *section.Dirty
}

// hashRange hashes the sequences from first to last. The hashes of adjacent ranges add up to that of their union.
func hashRange(first, last uint64) uint64 { return digest.Mix(1, last+1) - digest.Mix(1, first) }

// Contains reports whether a job is finished.
func (f *FinishedJobs) Contains(seq uint64) bool { return f.seqs.Len() > 0 && f.seqs.Contains(seq) }

// Archive returns the encoding of the jobs as a seqset.Set, or nil if there are none.
func (f *FinishedJobs) Archive() []byte {
	if f.seqs.Len() == 0 {
		return nil
	}
	return f.seqs.AppendBinary(nil)
}

// Digest folds the jobs into the hash h, which stays as it is if there are none.
func (f *FinishedJobs) Digest(h uint64) uint64 {
	if f.seqs.Len() == 0 {
		return h
	}
	return digest.Mix(h, f.hash)
}

// Sections appends the IDs of the checkpoint sections in ascending order.
func (f *FinishedJobs) Sections(dst []uint64) []uint64 {
	return section.AppendIDs(dst, section.Finished, &f.seqs, finishedSectionSeqs)
}

// AppendSection appends the jobs of one section as a seqset.Set, and reports whether there are any.
func (f *FinishedJobs) AppendSection(dst []byte, chunk uint64) ([]byte, bool) {
	var part seqset.Set
	for seq, ok := f.seqs.Next(chunk * finishedSectionSeqs); ok && seq/finishedSectionSeqs == chunk; seq, ok = f.seqs.Next(seq + 1) {
		part.Add(seq)
	}
	return part.AppendBinary(dst), part.Len() > 0
}

// ReadSection decodes the output of AppendSection.
func (f *FinishedJobs) ReadSection(r *fields.Reader, chunk uint64) {
	var part seqset.Set
	rest, err := part.Decode(r.Rest())
	first, _ := part.First()
	last, _ := part.Last()
	if err != nil || len(rest) > 0 || first/finishedSectionSeqs != chunk || last/finishedSectionSeqs != chunk {
		r.Fail()
		return
	}
	f.addAll(&part)
}

func (f *FinishedJobs) allIn(stored *seqset.Set) bool {
	return common(&f.seqs, stored).Len() == f.seqs.Len()
}

func (f *FinishedJobs) add(seq uint64) {
	if f.seqs.Add(seq) {
		f.hash += hashRange(seq, seq)
		f.dirty.Add(section.Finished | seq/finishedSectionSeqs)
	}
}

// addAll adds jobs, and takes those that were finished already out of its argument.
func (f *FinishedJobs) addAll(jobs *seqset.Set) {
	jobs.Subtract(&f.seqs)
	f.seqs.Unite(jobs)
	f.hash += f.changed(jobs)
}

// remove reports whether the job was finished.
func (f *FinishedJobs) remove(seq uint64) bool {
	if f.seqs.Len() == 0 || !f.seqs.Remove(seq) {
		return false
	}
	f.hash -= hashRange(seq, seq)
	f.dirty.Add(section.Finished | seq/finishedSectionSeqs)
	return true
}

// changed marks the sections of some jobs as dirty, and returns the hash of the jobs.
func (f *FinishedJobs) changed(jobs *seqset.Set) (hash uint64) {
	f.dirty.AddAll(section.AppendIDs(nil, section.Finished, jobs, finishedSectionSeqs))
	jobs.Ranges(func(first, last uint64) bool {
		hash += hashRange(first, last)
		return true
	})
	return hash
}

// common returns the sequences that are in both sets. It copies the first.
func common(a, b *seqset.Set) *seqset.Set {
	both, onlyA := a.Clone(), a.Clone()
	onlyA.Subtract(b)
	both.Subtract(&onlyA)
	return &both
}

// isWorker reports whether the ack of a consumer finishes a job. The other consumers of a work queue are those of mirrors and sources.
func isWorker(c *jsapi.ConsumerConfig) bool {
	return !servesCopy(c) && (c.AckPolicy == jsapi.AckExplicit || c.AckPolicy == jsapi.AckAll)
}

// Owes is consumer.State.Owes, except that no worker owes a finished job.
func (s *Set) Owes(state *consumer.State, seq uint64) bool {
	return state.Owes(seq) && !(s.Finished.Contains(seq) && isWorker(state.Config()))
}

func (m *member) owes(seq uint64) bool { return m.set.Owes(m.state, seq) }

// noteFinished finds the finished jobs among the messages that a consumer has just acknowledged.
func (s *Set) noteFinished(by *member) {
	if !by.worker || s.workers == len(s.byID) || s.config.Retention != jsapi.WorkQueueRetention || !s.entry.Rules.Has(rules.FinishedJobsStayFinished) {
		return
	}
	for _, seq := range s.entry.Acked {
		if !s.index.Live().Contains(seq) {
			continue
		}
		routed := s.Views.route(s.index.Subject(seq))
		owedBy := func(worker bool) bool {
			owes := func(v *View) bool {
				return slices.ContainsFunc(v.members, func(m *member) bool { return m.worker == worker && m.owes(seq) })
			}
			return slices.ContainsFunc(s.Views.whole, owes) || slices.ContainsFunc(routed, owes)
		}
		if !owedBy(false) || owedBy(true) {
			continue
		}

		s.Finished.add(seq)
		for _, v := range routed {
			if v.finished != nil {
				v.finished.Add(seq)
			}
		}
	}
}

// ForgetFinished takes messages that have left the index out of the finished jobs. RemovedAll does so too.
func (s *Set) ForgetFinished(gone *seqset.Set) {
	f := &s.Finished
	if f.seqs.Len() == 0 {
		return
	}
	lost := common(gone, &f.seqs)
	f.seqs.Subtract(lost)
	f.hash -= f.changed(lost)
	for _, v := range s.Views.byKey { // order-free: each view changes on its own
		if v.finished != nil {
			v.finished.Subtract(lost)
		}
	}
}

// forgetPurgedJobs is ForgetFinished for everything below the first message.
func (s *Set) forgetPurgedJobs() {
	if first, ok := s.Finished.seqs.First(); ok && first < s.index.First() {
		purged := s.Finished.seqs.Clone()
		purged.RemoveRange(s.index.First(), math.MaxUint64)
		s.ForgetFinished(&purged)
	}
}

// RestoreFinished applies the command of that name. It ignores jobs that the stream does not have.
func (s *Set) RestoreFinished(encoded []byte) {
	var jobs seqset.Set
	if rest, err := jobs.Decode(encoded); err != nil || len(rest) > 0 || !s.config.Restoring() {
		s.entry.Reject(jsapi.CodeBadRequest.Err())
		return
	}

	// The jobs precede the consumers, whose counts would otherwise be wrong. So a command that follows a consumer is a retry.
	if len(s.byID) == 0 && s.entry.Rules.Has(rules.FinishedJobsStayFinished) {
		s.Finished.addAll(common(&jobs, s.index.Live()))
		for _, v := range s.Views.byKey { // order-free: each view changes on its own
			v.finished = nil
		}
	}
	s.entry.Result()
}

// passedOver returns the messages of a view that the consumer passes over, or nil if there are none from a sequence on. The set may lack
// messages before that sequence.
func (m *member) passedOver(v *View, from uint64) *seqset.Set {
	all := &m.set.Finished.seqs
	if !m.worker || all.Len() == 0 {
		return nil
	}
	if last, _ := all.Last(); last < from {
		return nil
	}
	if v.kind == wholeStream {
		return all
	}
	if v.finished == nil || from < v.finishedFrom {
		v.finished, v.finishedFrom = common(all, new(v.From(from).Clone())), from
	}
	return v.finished
}

// nextBeside returns the first of seqs, from a sequence on, that is not in their subset passed. A run of finished jobs can have millions of
// messages, so this is a binary search.
func nextBeside(seqs Seqs, passed *seqset.Set, from uint64) (seq uint64, found bool) {
	anyUpTo := func(last uint64) bool { return seqs.CountRange(from, last) > passed.CountRange(from, last) }
	low := from
	high, _ := seqs.Last()
	if !anyUpTo(high) {
		return 0, false
	}
	for low < high {
		if middle := low + (high-low)/2; anyUpTo(middle) {
			high = middle
		} else {
			low = middle + 1
		}
	}
	return low, true
}
