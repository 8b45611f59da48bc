package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"weir/cmd/internal/points"
	"weir/model/archive"
	"weir/model/archive/upload"
	"weir/model/jsapi"
)

// Selection names a point and some of its streams.
type Selection struct {
	Repository *points.Repository
	// Number selects a point, or else At the last one that is not later. Without either it is the newest.
	Number uint64
	At     time.Time
	// Streams is empty for all.
	Streams []string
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
		return nil, fmt.Errorf("there is no point %d; the oldest is %d and the newest %d", s.Number, numbers[0], numbers[len(numbers)-1])
	case s.Number != 0:
		return numbers[:slices.Index(numbers, s.Number)+1], nil
	case s.At.IsZero():
		return numbers, nil
	}
	return s.search(ctx, numbers)
}

// search returns the points up to At.
func (s *Selection) search(ctx context.Context, numbers []uint64) ([]uint64, error) {
	low, high, next := 0, len(numbers), "unknown time"
	for low < high {
		middle := (low + high) / 2
		p, err := s.Repository.Point(ctx, numbers[middle])
		switch {
		case errors.Is(err, points.ErrDamaged):
			s.Out.say("point %d is left out: %v", numbers[middle], err)
			numbers = slices.Delete(numbers, middle, middle+1)
			high--
		case err != nil:
			return nil, err
		case p.Time.After(s.At):
			high, next = middle, timeOf(p)
		default:
			low = middle + 1
		}
	}

	if low == 0 {
		return nil, fmt.Errorf("no point is as old as %s; the oldest is of %s", s.At.UTC().Format(time.RFC3339), next)
	}
	return numbers[:low], nil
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
		head, err := s.head(ctx, p.Stream(name), mirrors)
		if err == nil {
			err = visit(&stored{Stream: p.Stream(name), config: configOf(name, p.Stream(name)), head: head})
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
