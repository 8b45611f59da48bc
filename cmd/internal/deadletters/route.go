package deadletters

import (
	"cmp"
	"fmt"
	"slices"
	"unicode/utf8"

	"weir/model/jsapi"
	"weir/model/subject"
)

// route is the way of a retry from its publish to the consumer at which the original failed.
type route struct {
	// target stores the publish, and queue has the consumer. They differ if queue is the stream of the dead letter, and has target as a
	// source.
	target, queue *stream
	// obstacle says why the retry would not arrive safely, or is empty. The streams may then be nil.
	obstacle string
}

func blocked(format string, args ...any) route { return route{obstacle: fmt.Sprintf(format, args...)} }

// route finds the way of a dead letter of the stream home. A PubAck only proves that some stream has accepted the retry, so everything else
// that could lose the message must be ruled out before its dead letter is removed.
func (c *Client) route(home *stream, l *Letter) (route, error) {
	if !subject.ValidLiteral(l.Subject) {
		return blocked("its original subject is not one to which a client can publish"), nil
	}
	target, err := c.streamFor(home, l.Subject)
	switch {
	case err != nil:
		return route{}, err
	case target == nil:
		return blocked("no stream of the account takes its original subject"), nil
	case target.NoAck:
		return blocked("%s has no_ack, so it would not confirm the retry", target.Name), nil
	case !utf8.ValidString(l.Subject) && (target.MaxMsgsPerSubject > 0 || target.AllowMsgSchedules):
		return blocked("its original subject is not UTF-8, so the API cannot tell what the retry would replace"), nil
	case target.renames(l.Subject):
		return blocked("the subject transform of %s would store the retry under another subject", target.Name), nil
	}

	// If the consumer is not in the stream of its dead letter, a source has moved the dead letter, or the consumer has been deleted.
	r := route{target: target, queue: target}
	failedAtHome := slices.Contains(home.deadLetterSubjects(), l.StoredOn)
	if target != home && failedAtHome {
		r.queue = home
		source := copyOf(home.StreamConfig, target.Name, l.Subject)
		if source == nil || renames(l.Subject, source.SubjectTransforms...) || home.renames(l.Subject) {
			return blocked("its original subject belongs to %s, from which %s does not source that subject unchanged", target.Name, home.Name), nil
		}
		// The source copies the retry later, when nobody can check the room for it any more.
		if home.MaxMsgsPerSubject > 0 && !home.DiscardNewPerSubject || home.Discard == jsapi.DiscardOld && hasTotalLimit(home) {
			return blocked("the retry would come through a source, and the limits of %s could then remove another message", home.Name), nil
		}
	}

	// An interest stream would drop the message. In a stream other than home, nothing else shows that it is the right one.
	needsReader := r.queue.Retention == jsapi.InterestRetention || r.queue != home
	if needsReader && len(r.queue.readers(l.Subject)) == 0 {
		return blocked("no consumer of %s selects its original subject", r.queue.Name), nil
	}
	return r, nil
}

// streamFor returns the stream that takes a subject, or nil. It is usually home, and the user then needs no right to list the others.
func (c *Client) streamFor(home *stream, literal string) (*stream, error) {
	if takes(home.StreamConfig, literal) {
		return home, nil
	}
	all, err := c.Streams()
	if err != nil {
		return nil, err
	}
	for _, config := range all {
		if takes(config, literal) {
			return c.stream(config.Name)
		}
	}
	return nil, nil
}

// bystanders describes who gets the retry of a dead letter, besides the consumer at which the message failed.
func (c *Client) bystanders(r route, l *Letter) (others []string, err error) {
	for _, s := range slices.Compact([]*stream{r.target, r.queue}) {
		if to := s.Republish; to != nil && subject.Matches(l.Subject, cmp.Or(to.Source, ">")) {
			others = append(others, fmt.Sprintf("the subscribers of %s, to which %s republishes", to.Destination, s.Name))
		}
		// A work queue has one worker for each subject. But a mirror or source gets the message too, through a consumer of its own.
		readers := s.readers(l.Subject)
		if s.Retention == jsapi.WorkQueueRetention && len(readers) <= 1 {
			continue
		}

		for _, name := range readers {
			if s != r.queue || name != l.Consumer {
				others = append(others, fmt.Sprintf("the consumer %s of %s", name, s.Name))
			}
		}
		all, err := c.Streams()
		if err != nil {
			return nil, fmt.Errorf("look for streams that copy %s, which --yes skips: %w", s.Name, err)
		}
		for _, config := range all {
			if config.Name != r.queue.Name && copyOf(config, s.Name, l.Subject) != nil {
				others = append(others, fmt.Sprintf("the consumers of %s, which copies %s", config.Name, s.Name))
			}
		}
	}
	return others, nil
}
