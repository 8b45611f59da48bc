package deadletters

import (
	"fmt"
	"slices"

	"weir/model/header"
	"weir/model/jsapi"
)

// A retry is an ordinary publish, for which the limits of a stream would remove another message. So each round of retries first looks at
// the room that the stream has.
//
// Other publishers may use up that room before the round's retries arrive. The stream then removes its oldest messages, but the same ones
// that it would have removed for those publishers if the retries had come first. That does not hold where a subject keeps only one message:
// a late retry would replace the newer message. There, the retry has the server check that the subject is still empty.

// overheadBytes is at least what a stream adds to the size of a retry: the expectations, and the framing of a record.
const overheadBytes = len(header.ExpectedStream+header.ExpectedLastSubjectSeq) + 64

func hasTotalLimit(s *stream) bool { return s.MaxMsgs > 0 || s.MaxBytes > 0 }

// room is what a stream holds, with the retries that have been admitted in this round.
type room struct {
	stream      *stream
	msgs, bytes uint64
	// onSubject counts messages only if the stream limits them by subject. scheduled has the subjects that end with a schedule.
	onSubject map[string]uint64
	scheduled map[string]bool
}

// measure returns the room of a stream, without that of single subjects.
func (c *Client) measure(s *stream) (*room, error) {
	r := &room{stream: s, onSubject: map[string]uint64{}, scheduled: map[string]bool{}}
	if !hasTotalLimit(s) {
		return r, nil
	}
	info, err := c.info(s.Name)
	if err != nil {
		return nil, err
	}
	r.msgs, r.bytes = info.State.Msgs, info.State.Bytes
	return r, nil
}

// measureSubjects adds the original subjects of dead letters to a room.
func (c *Client) measureSubjects(r *room, letters []*Letter) error {
	var subjects []string
	for _, l := range letters {
		subjects = append(subjects, l.Subject)
	}
	slices.Sort(subjects)

	for part := range slices.Chunk(slices.Compact(subjects), readsAhead) {
		if r.stream.MaxMsgsPerSubject > 0 {
			counts, err := c.count(r.stream.Name, part)
			if err != nil {
				return err
			}
			for i, count := range counts {
				r.onSubject[part[i]] = count
			}
		}

		if r.stream.AllowMsgSchedules {
			wanted := make([]jsapi.MsgGetRequest, len(part))
			for i, subject := range part {
				wanted[i].LastFor = subject
			}
			newest, err := c.get(r.stream.Name, wanted)
			if err != nil {
				return err
			}
			for i, m := range newest {
				r.scheduled[part[i]] = m != nil && header.Has(m.Header, header.Schedule)
			}
		}
	}
	return nil
}

// admit counts a retry against max_msgs and max_bytes, or returns why it does not fit.
func (r *room) admit(l *Letter) (obstacle string) {
	s := r.stream
	size := l.retryBytes + uint64(len(s.Name)+overheadBytes)
	outcome := "push out another message"
	if s.Discard == jsapi.DiscardNew {
		outcome = "be refused"
	}

	switch {
	case s.MaxMsgs > 0 && r.msgs >= uint64(s.MaxMsgs):
		return fmt.Sprintf("%s has reached max_msgs (%d), so the retry would %s", s.Name, s.MaxMsgs, outcome)
	case s.MaxBytes > 0 && r.bytes+size > uint64(s.MaxBytes):
		return fmt.Sprintf("%s is too close to max_bytes (%d), so the retry would %s", s.Name, s.MaxBytes, outcome)
	}
	r.msgs++
	r.bytes += size
	return ""
}

// admitOnSubject is admit for the subject of a retry, which measureSubjects must have added.
func (r *room) admitOnSubject(l *Letter) (obstacle string) {
	switch limit := r.stream.MaxMsgsPerSubject; {
	case r.scheduled[l.Subject]:
		return "its subject has a schedule, which the retry would replace"
	case limit > 0 && r.onSubject[l.Subject] >= uint64(limit):
		return subjectFull(r.stream)
	}
	r.onSubject[l.Subject]++
	return ""
}

func subjectFull(s *stream) string {
	return fmt.Sprintf("its subject has reached max_msgs_per_subject (%d) in %s, so the retry has no room without replacing another message",
		s.MaxMsgsPerSubject, s.Name)
}
