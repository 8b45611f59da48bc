package judge

import (
	"fmt"

	"weir/cmd/internal/servertest/record"
)

// Same returns an error unless two read-backs of a stream are equal, as those of two replicas must be.
func Same(a, b *record.Final) error {
	if a.Last != b.Last || a.First != b.First || a.Count != b.Count || len(a.Messages) != len(b.Messages) {
		return fmt.Errorf("%d messages in [%d,%d], read %d; %d messages in [%d,%d], read %d",
			a.Count, a.First, a.Last, len(a.Messages), b.Count, b.First, b.Last, len(b.Messages))
	}

	for i := range a.Messages {
		if a.Messages[i] != b.Messages[i] {
			return fmt.Errorf("%+v and %+v", a.Messages[i], b.Messages[i])
		}
	}
	return nil
}

// Copied returns an error unless a mirror or a sourcing stream begins with the messages of its origin, and holds none twice. It may
// have more: an unanswered publish can be stored after the origin was read.
func Copied(origin, copied *record.Final) error {
	if len(copied.Messages) < len(origin.Messages) {
		return fmt.Errorf("it has %d of %d messages", len(copied.Messages), len(origin.Messages))
	}

	seen := map[uint64]bool{}
	for i, m := range copied.Messages {
		if seen[m.Value] {
			return fmt.Errorf("it has publish #%d a second time, as message %d", m.Value, m.Seq)
		}
		seen[m.Value] = true

		if i < len(origin.Messages) && m.Value != origin.Messages[i].Value {
			return fmt.Errorf("its message %d is not message %d of the origin", m.Seq, origin.Messages[i].Seq)
		}
	}
	return nil
}
