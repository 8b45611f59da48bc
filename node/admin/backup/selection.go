package backup

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"weir/model/archive"
	"weir/model/archive/upload"
	"weir/model/jsapi"
	"weir/node/admin/points"
)

// Selection names a point and some of its streams.
type Selection struct {
	Repository *points.Repository
	// Number selects a point, or else At the last one that is not later. Without either it is the newest.
	Number uint64
	At     time.Time
	// Streams is empty for all.
	Streams []string
	// Partial goes on without damaged objects, and names what is missing.
	Partial bool
	Out     *Output
}

// numbers returns the points up to the selected one.
func (s *Selection) numbers(ctx context.Context) ([]uint64, error) {
	numbers, err := s.Repository.Numbers(ctx)
	switch {
	case err != nil:
		return nil, err
	case len(numbers) == 0:
		return nil, fmt.Errorf("%s has no point yet", s.Repository)
	case s.Number != 0 && !slices.Contains(numbers, s.Number):
		// Release 0.3.0 gave points up even if it could not delete them.
		if _, err := s.Repository.Manifest(ctx, s.Number); err == nil {
			return []uint64{s.Number}, nil
		}
		return nil, fmt.Errorf("there is no point %d; the oldest is %d and the newest %d", s.Number, numbers[0], numbers[len(numbers)-1])
	case s.Number != 0:
		return numbers[:slices.Index(numbers, s.Number)+1], nil
	case s.At.IsZero():
		return numbers, nil
	}
	return s.search(ctx, numbers)
}

// search returns the points up to the one with the latest date that is not after At.
func (s *Selection) search(ctx context.Context, numbers []uint64) ([]uint64, error) {
	steps, err := s.Repository.ClockSteps(ctx, numbers)
	if err != nil {
		return nil, err
	}

	var best *points.Point
	rest := numbers
	for _, step := range append(steps, math.MaxUint64) {
		count, _ := slices.BinarySearch(rest, step)
		p, err := s.bisect(ctx, slices.Clone(rest[:count]))
		if err != nil {
			return nil, err
		}
		if p != nil && (best == nil || !p.Time.Before(best.Time)) {
			best = p
		}
		rest = rest[count:]
	}
	if best != nil {
		return numbers[:slices.Index(numbers, best.Number)+1], nil
	}

	oldest := "unknown time"
	if p, err := s.Repository.Manifest(ctx, numbers[0]); err == nil {
		oldest = timeOf(p)
	}
	return nil, fmt.Errorf("no point is as old as %s; the oldest is of %s", s.At.UTC().Format(time.RFC3339), oldest)
}

// bisect returns the last point up to At among some whose dates ascend, or nil. It changes numbers.
func (s *Selection) bisect(ctx context.Context, numbers []uint64) (last *points.Point, _ error) {
	for len(numbers) > 0 {
		middle := len(numbers) / 2
		p, err := s.Repository.Manifest(ctx, numbers[middle])
		switch {
		case errors.Is(err, points.ErrDamaged):
			s.Out.say("point %d is left out: %v", numbers[middle], err)
			numbers = slices.Delete(numbers, middle, middle+1)
		case err != nil:
			return nil, err
		case p.Time.After(s.At):
			numbers = numbers[:middle]
		default:
			last, numbers = p, numbers[middle+1:]
		}
	}
	return last, nil
}

// point returns the selected point, and says which it is.
func (s *Selection) point(ctx context.Context) (*points.Point, error) {
	numbers, err := s.numbers(ctx)
	if err != nil {
		return nil, err
	}
	p, err := s.Repository.Point(ctx, numbers[len(numbers)-1])
	if err != nil {
		return nil, err
	}

	for _, name := range s.Streams {
		if p.Stream(name) == nil {
			return nil, fmt.Errorf("point %d has no stream %q; find one that has it with `weir backup list --stream NAME`", p.Number, name)
		}
	}
	s.Out.introduce(p)
	return p, nil
}

func (s *Selection) wants(name string) bool {
	return len(s.Streams) == 0 || slices.Contains(s.Streams, name)
}

// stored is a stream of a point, ready to be restored.
type stored struct {
	*points.Stream
	config *jsapi.StreamConfig
	head   *points.Head
	// lost counts the messages of damaged segments. incomplete is also set without the head or the index.
	lost       uint64
	incomplete bool
	// isCopy is set if the stream is restored beside its original.
	isCopy bool
	// replacesLost is set if a lost stream has the name.
	replacesLost bool
}

// each visits the selected streams in the order of a restore. It reports each error behind the word failure, and goes on.
func (s *Selection) each(ctx context.Context, p *points.Point, failure string, visit func(*stored) error) (result error) {
	defer s.Out.clear()

	var configs []*jsapi.StreamConfig
	mirrors := map[string][]*points.Stream{}
	for i := range p.Streams {
		config := configOf(p.Streams[i].Name, &p.Streams[i])
		mirrors[mirrored(config)] = append(mirrors[mirrored(config)], &p.Streams[i])
		configs = append(configs, config)
	}

	for _, name := range upload.Order(configs) {
		if !s.wants(name) {
			continue
		}
		stream, err := s.open(ctx, p.Stream(name), mirrors)
		if err == nil {
			err = visit(stream)
		}
		if err == nil && stream.incomplete {
			result = ErrIncomplete
		}

		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			s.Out.say("%s: %s: %v", name, failure, err)
			result = ErrIncomplete
		}
	}

	for _, problem := range p.Problems {
		if name, _, _ := strings.Cut(problem, ": "); s.wants(name) && p.Stream(name) == nil {
			s.Out.say("%s: %s: it could not be read when the point was made", name, failure)
			result = ErrIncomplete
		}
	}
	return result
}

// open prepares a stream for a restore. mirrors lists those of the point by origin.
func (s *Selection) open(ctx context.Context, saved *points.Stream, mirrors map[string][]*points.Stream) (_ *stored, err error) {
	stream := &stored{Stream: saved, config: configOf(saved.Name, saved)}
	stream.head, err = s.head(ctx, saved, mirrors)
	if s.Partial && errors.Is(err, points.ErrDamaged) {
		s.Out.say("%s: LOST its consumers, sessions and positions in sources: %v", saved.Name, err)
		stream.incomplete = true
		stream.head, err = s.Repository.BareHead(ctx, saved)
	}
	if err != nil {
		return nil, err
	}

	if s.Partial {
		stream.head.Skip = func(gap points.Gap) {
			s.Out.say("%s: LOST %d of the %v", saved.Name, gap.Messages, gap.Cause)
			stream.lost += gap.Messages
			stream.incomplete = true
		}
		err = s.replaceLostIndex(ctx, stream)
	}
	return stream, err
}

// replaceLostIndex lets a stream whose index is damaged have the messages that can be found without it.
func (s *Selection) replaceLostIndex(ctx context.Context, stream *stored) error {
	damage := s.Repository.CheckIndex(ctx, stream.Stream)
	if !errors.Is(damage, points.ErrDamaged) {
		return damage
	}
	state := &stream.head.State
	found, err := s.Repository.Rebuild(ctx, stream.Stream, state)
	if err != nil {
		return err
	}
	if found.Messages == 0 && stream.Messages > 0 {
		return damage
	}

	s.Out.say("%s: LOST its index; %d messages are found where it had %d: %v", stream.Name, found.Messages, stream.Messages, damage)
	if span := state.LastSeq - state.FirstSeq + 1; stream.Messages > 0 && span > stream.Messages {
		s.Out.say("%s: removed messages between %d and %d MAY BE BACK", stream.Name, state.FirstSeq, state.LastSeq)
	}
	stream.Stream, stream.incomplete, state.Msgs = found, true, found.Messages
	return nil
}

// dropConsumers leaves some consumers out of the restore.
func (s *stored) dropConsumers(drop func(*jsapi.ConsumerConfig) bool) {
	s.head.Consumers = slices.DeleteFunc(s.head.Consumers, func(c archive.Consumer) bool { return drop(c.Config) })
	s.head.State.Consumers = len(s.head.Consumers)
}

// head reads the head of a stream, and has it skip the sequences that its mirrors got after its own moment. They would stop if it used
// these again. mirrors lists them by origin.
func (s *Selection) head(ctx context.Context, stream *points.Stream, mirrors map[string][]*points.Stream) (*points.Head, error) {
	head, err := s.Repository.Head(ctx, stream)
	// A mirror gets these sequences again from its own origin, with the same messages.
	if err != nil || configOf(stream.Name, stream).Mirror != nil {
		return head, err
	}

	for queue := slices.Clone(mirrors[stream.Name]); len(queue) > 0; queue = queue[1:] {
		queue = append(queue, mirrors[queue[0].Name]...)
		mirror, err := s.Repository.Head(ctx, queue[0])
		switch {
		case errors.Is(err, points.ErrDamaged): // then it is not restored
		case err != nil:
			return nil, err
		default:
			skipTo(&head.State, &mirror.State)
		}
	}
	return head, nil
}

// skipTo moves the end of an origin to that of its mirror, if that is ahead. One with older messages has stopped at an earlier stream.
func skipTo(origin, mirror *archive.State) {
	if mirror.LastSeq <= origin.LastSeq || mirror.LastTime < origin.LastTime {
		return
	}

	// A lineage begins with the stream's own identity and last sequence.
	origin.Lineage = strings.Replace(origin.Lineage, fmt.Sprint(":", origin.LastSeq), fmt.Sprint(":", mirror.LastSeq), 1)
	origin.LastSeq, origin.LastTime = mirror.LastSeq, mirror.LastTime
	if origin.Msgs == 0 {
		origin.FirstSeq = origin.LastSeq + 1
	}
}
