package natsstore

import (
	"io"
	"slices"

	"weir/model/seqset"
	"weir/model/subject"
)

// dropAcknowledged removes from an interest stream the messages that all of their consumers have acknowledged. A crash brings back those
// whose removal only the index would have recorded, and no later ack would remove them. nats-server does the same when it starts.
func (s *Stream) dropAcknowledged() error {
	var unacknowledged seqset.Set
	var furthest uint64
	delivered := subject.NewSublist[uint64]() // by the filters of the consumers
	for _, c := range s.Consumers {
		for _, o := range slices.Concat(c.Progress.Pending, c.Progress.Exhausted) {
			unacknowledged.Add(o.Seq)
		}
		furthest = max(furthest, c.Progress.Delivered.Stream)

		filters := c.Config.Filters()
		if len(filters) == 0 {
			filters = []string{">"}
		}
		for _, filter := range filters {
			if !subject.Valid(filter) {
				return nil // the restore refuses this consumer
			}
			delivered.Insert(filter, c.Progress.Delivered.Stream)
		}
	}

	var positions []uint64
	for cursor := s.Messages(); cursor.wanted <= furthest; {
		m, err := cursor.Next()
		if err == io.EOF {
			break
		}
		if err != nil {
			return err
		}

		positions = delivered.Match(m.Subject, positions[:0])
		if len(positions) > 0 && slices.Min(positions) >= m.Seq && !unacknowledged.Contains(m.Seq) {
			s.live.Remove(m.Seq)
		}
	}
	s.count()
	return nil
}
