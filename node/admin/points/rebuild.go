package points

import (
	"cmp"
	"context"
	"errors"
	"path"
	"slices"
	"strings"

	"weir/model/archive"
	"weir/model/seqset"
)

// All points share the index of an idle stream, so its loss would cost messages that are intact. The names of segments tell their stream,
// except those that release 0.3.0 wrote. Only the index tells which messages between the first and the last had been removed.

// CheckIndex returns ErrDamaged if the index of a stream is lost.
func (r *Repository) CheckIndex(ctx context.Context, s *Stream) error {
	_, err := r.index(ctx, s)
	return err
}

// Rebuild returns a stream that can be read without the index of s. It has all messages within the bounds of state that intact segments
// hold, removed ones too.
func (r *Repository) Rebuild(ctx context.Context, s *Stream, state *archive.State) (*Stream, error) {
	last, _ := numberOf(s.indexName())
	tag := r.ownerTag(s.Name, "segment")
	var names []string
	err := r.store.List(ctx, dataDir, "", dirOf(last+1), func(name string) bool {
		number, ok := numberOf(name)
		if ok && number <= last && strings.HasPrefix(path.Base(name), tag) && strings.HasSuffix(name, ".segment") {
			names = append(names, name)
		}
		return true
	})
	if err != nil {
		return nil, err
	}

	// Of two segments for a sequence the later counts: it has replaced the other.
	x := &index{}
	var covered seqset.Set
	for _, name := range slices.Backward(names) {
		o, seqs, err := r.scanSegment(ctx, name, state)
		if err != nil && !errors.Is(err, ErrDamaged) {
			return nil, err
		}

		seqs = slices.DeleteFunc(seqs, covered.Contains)
		for i, seq := range seqs {
			if i == 0 || covered.CountRange(seqs[i-1], seq) > 0 {
				x.Segments = append(x.Segments, segment{Object: o, First: seq})
			}
			x.Segments[len(x.Segments)-1].Last = seq
			x.live.Add(seq)
		}
		if len(seqs) > 0 {
			covered.AddRange(seqs[0], seqs[len(seqs)-1])
		}
	}
	slices.SortFunc(x.Segments, func(a, b segment) int { return cmp.Compare(a.First, b.First) })

	found := *s
	found.Messages, found.rebuilt = x.live.Len(), x
	return &found, nil
}

// scanSegment returns the sequences of a segment that fit a state. The checksums of its frames stand in for that of the object.
func (r *Repository) scanSegment(ctx context.Context, name string, state *archive.State) (o Object, seqs []uint64, err error) {
	data, err := r.store.Get(ctx, name)
	if err != nil {
		return o, nil, err
	}

	packed, err := r.decrypt(data)
	if err == nil {
		err = readArchive(packed, func(b *archive.Batch) error {
			for i := range b.Messages {
				// An older message is of an earlier stream of this name.
				if m := &b.Messages[i]; m.Seq >= state.FirstSeq && m.Seq <= state.LastSeq && m.Time >= int64(state.FirstTime) {
					seqs = append(seqs, m.Seq)
				}
			}
			return nil
		})
	}
	if err != nil {
		return o, nil, r.damaged(name, err)
	}
	return Object{Name: name, SHA256: checksum(data)}, seqs, nil
}
