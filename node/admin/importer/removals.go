package importer

import (
	"context"
	"maps"
	"slices"
	"unicode/utf8"

	"weir/model/archive"
	"weir/model/jsapi"
	"weir/model/seqset"
	"weir/model/subject"
)

// No server announces removals. Those at the start of a stream show in its first sequence. Others are looked for only if the copy has
// more messages than the source, in the cheapest way that explains the surplus.

const (
	// listedDeletions is the longest list of deleted sequences that is asked for, and that Weir returns.
	listedDeletions = 1 << 20
	// deletionsPerRead is about how many entries of that list cost as much as reading one message.
	deletionsPerRead = 100
	// overwrittenSubjects bounds staged.overwritten. Removals on further subjects are found in the other ways.
	overwrittenSubjects = 1 << 18
	// trimRanges and trimSubjects are how many of each go into one request.
	trimRanges   = 1024
	trimSubjects = 128
)

// trim removes messages from the copy, and learns its state.
func (s *staged) trim(ctx context.Context, trim jsapi.Trim) error {
	for {
		response, err := s.target.stage(ctx, s.name, jsapi.StageRequest{Action: jsapi.StageTrim, Label: s.label, Trim: trim})
		if err != nil {
			return err
		}
		s.state = response.State
		if !response.More {
			return nil
		}
	}
}

// noteSubject remembers the subject of a new message, if that may have replaced one in the copy.
func (s *staged) noteSubject(info *streamInfo, m *archive.Message) {
	replaces := info.Config.MaxMsgsPerSubject > 0 || info.Config.AllowRollup
	if !replaces || s.state.Msgs == 0 || len(s.overwritten) >= overwrittenSubjects {
		return
	}
	if name := string(m.Subject); utf8.ValidString(name) && jsapi.ValidPattern(name) && !subject.HasWildcard(name) {
		s.overwritten[name] = true
	}
}

// removeSurplus removes the messages that the source has removed from between others.
func (s *staged) removeSurplus(ctx context.Context, info *streamInfo, switching bool) error {
	defer clear(s.overwritten)
	deleted := info.deleted()

	worthSubjects := deleted > min(deletionsPerRead*uint64(len(s.overwritten)), listedDeletions)
	if s.state.Msgs > info.State.Msgs && worthSubjects {
		if err := s.removeOverwritten(ctx); err != nil {
			return err
		}
	}

	// A message that has expired a moment earlier in the copy would hide another one that is too many.
	doubtful := switching && info.Config.AllowMsgTTL && deleted > 0
	if s.state.Msgs <= info.State.Msgs && !doubtful {
		return nil
	}
	return s.removeDeleted(ctx, info)
}

// deleted counts the sequences without a message behind the stream's first one.
func (info *streamInfo) deleted() uint64 {
	return info.State.LastSeq + 1 - max(info.State.FirstSeq, 1) - info.State.Msgs
}

// removeDeleted removes all of those from the copy.
func (s *staged) removeDeleted(ctx context.Context, info *streamInfo) error {
	find := s.source.scanForDeleted
	if info.deleted() <= min(deletionsPerRead*info.State.Msgs, listedDeletions) {
		find = s.source.listDeleted
	}
	gone, err := find(ctx, info)
	if err != nil {
		return err
	}
	for ranges := range slices.Chunk(gone, trimRanges) {
		if err := s.trim(ctx, jsapi.Trim{Ranges: ranges}); err != nil {
			return err
		}
	}
	return nil
}

// removeOverwritten removes, on each subject that has got a message, what precedes the oldest one at the source.
func (s *staged) removeOverwritten(ctx context.Context) error {
	for subjects := range slices.Chunk(slices.Collect(maps.Keys(s.overwritten)), trimSubjects) {
		purges := make([]jsapi.PurgeRequest, len(subjects))
		err := inParallel(scanLanes/2, subjects, func(i int, subject string) error {
			purges[i] = jsapi.PurgeRequest{Filter: subject, Sequence: s.state.LastSeq + 1}
			oldest, err := s.source.firstMessage(ctx, s.name, subject, 1)
			if oldest != nil {
				purges[i].Sequence = oldest.Seq
			}
			return err
		})
		if err == nil {
			err = s.trim(ctx, jsapi.Trim{Subjects: purges})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// listDeleted returns the ranges of sequences without a message, as the stream lists them.
func (a api) listDeleted(ctx context.Context, info *streamInfo) ([][2]uint64, error) {
	var detailed struct{ State jsapi.StreamState }
	if err := a.call(ctx, "STREAM.INFO."+info.Config.Name, map[string]bool{"deleted_details": true}, &detailed); err != nil {
		return nil, err
	}

	var gone seqset.Set
	for _, seq := range detailed.State.Deleted {
		gone.Add(seq)
	}
	return rangesOf(&gone), nil
}

// scanForDeleted returns the same by reading all messages.
func (a api) scanForDeleted(ctx context.Context, info *streamInfo) (gone [][2]uint64, err error) {
	expected := info.State.FirstSeq
	s := a.scan(info.Config.Name, [2]uint64{expected, info.State.LastSeq})
	for {
		m, err := s.next(ctx)
		if m == nil {
			return append(gone, [2]uint64{expected, info.State.LastSeq}), err
		}
		if m.Seq > expected {
			gone = append(gone, [2]uint64{expected, m.Seq - 1})
		}
		expected = m.Seq + 1
	}
}

func rangesOf(set *seqset.Set) (ranges [][2]uint64) {
	set.Ranges(func(first, last uint64) bool {
		ranges = append(ranges, [2]uint64{first, last})
		return true
	})
	return ranges
}
