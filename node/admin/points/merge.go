package points

import (
	"context"
	"errors"
	"iter"

	"weir/model/archive"
	"weir/model/seqset"
)

// Addition names messages of a stream in another point.
type Addition struct {
	From *Stream
	// Seqs must have no sequence of the stream to which they are added.
	Seqs *seqset.Set
}

// withAddition visits the messages of a stream and those of head.Addition, in the order of their sequences.
func (r *Repository) withAddition(ctx context.Context, s *Stream, head *Head, visit func(*archive.Message) error) error {
	if head.Addition == nil {
		return r.Intact(ctx, s, visit, head.Skip)
	}

	var readErr error
	next, stop := iter.Pull(func(yield func(*archive.Message) bool) {
		readErr = r.Messages(ctx, head.Addition.From, func(m *archive.Message) error {
			if head.Addition.Seqs.Contains(m.Seq) && !yield(m) {
				return errors.New("no further message is wanted")
			}
			return nil
		})
	})
	defer stop()

	// waiting stays valid until the next call of next. A nil limit takes all that are left.
	waiting, _ := next()
	addBefore := func(limit *archive.Message) error {
		for ; waiting != nil && (limit == nil || waiting.Seq < limit.Seq); waiting, _ = next() {
			if err := visit(waiting); err != nil {
				return err
			}
		}
		return readErr
	}
	err := r.Intact(ctx, s, func(m *archive.Message) error {
		if err := addBefore(m); err != nil {
			return err
		}
		return visit(m)
	}, head.Skip)
	if err != nil {
		return err
	}
	return addBefore(nil)
}
