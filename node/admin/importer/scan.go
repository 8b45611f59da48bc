package importer

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"sync"

	"weir/model/archive"
	"weir/model/archive/upload"
	"weir/model/jsapi"
)

// A scan has up to scanLanes requests under way, or as many as fetch about scanBytes. Each lane reads up to laneMessages in a row.
const (
	scanLanes    = 64
	scanBytes    = 1 << 20
	laneMessages = 16
)

// scan reads messages with STREAM.MSG.GET. That is slower than a consumer or a snapshot, but works with every version, storage and
// retention, returns headers byte for byte, and has no effect on the stream.
type scan struct {
	server api
	stream string
	// ranges are the pairs of first and last sequences that are still to read, ascending.
	ranges [][2]uint64
	// stride is how many sequences a lane covers. It grows where most messages are deleted.
	stride uint64
	lanes  int
	ready  []*archive.Message
}

func (a api) scan(stream string, ranges ...[2]uint64) *scan {
	return &scan{server: a, stream: stream, ranges: ranges, stride: laneMessages, lanes: 1}
}

// next returns the next message, or nil at the end.
func (s *scan) next(ctx context.Context) (*archive.Message, error) {
	for len(s.ready) == 0 {
		switch {
		case len(s.ranges) == 0:
			return nil, nil
		case s.ranges[0][0] > s.ranges[0][1]:
			s.ranges = s.ranges[1:]
		default:
			if err := s.fill(ctx); err != nil {
				return nil, err
			}
		}
	}

	m := s.ready[0]
	s.ready = s.ready[1:]
	return m, nil
}

// lane is the part of a scan that one request after the other reads.
type lane struct {
	next, last uint64
	messages   []*archive.Message
	err        error
}

// fill reads on in the first range.
func (s *scan) fill(ctx context.Context) error {
	rest := &s.ranges[0]
	end := rest[1]

	var lanes []*lane
	var running sync.WaitGroup
	for first := rest[0]; first <= end && len(lanes) < s.lanes; first += s.stride {
		l := &lane{next: first, last: min(first+s.stride-1, end)}
		lanes = append(lanes, l)
		running.Go(func() { l.err = s.read(ctx, l, end) })
	}
	running.Wait()

	crowded := false
	for _, l := range lanes {
		if l.err != nil {
			return l.err
		}
		s.ready = append(s.ready, l.messages...)
		rest[0] = l.next
		if crowded = l.next <= l.last; crowded {
			break // the later lanes would leave a hole
		}
	}

	switch {
	case crowded:
		s.stride = max(s.stride/4, laneMessages)
	case len(s.ready) < len(lanes)*laneMessages/8:
		s.stride = min(s.stride*2, 1<<40)
	}

	bytes := 1
	for _, m := range s.ready {
		bytes += len(m.Header) + len(m.Payload)
	}
	s.lanes = min(1+scanBytes/(1+bytes/max(len(s.ready), 1)), 4*s.lanes, scanLanes)
	return nil
}

func (s *scan) read(ctx context.Context, l *lane, end uint64) error {
	for l.next <= l.last && len(l.messages) < laneMessages {
		m, err := s.server.firstMessage(ctx, s.stream, ">", l.next)
		switch {
		case err != nil:
			return err
		case m == nil:
			l.next = end + 1
		case m.Seq > l.last:
			l.next = m.Seq
		default:
			l.messages = append(l.messages, m)
			l.next = m.Seq + 1
		}
	}
	return nil
}

// firstMessage returns the first message from a sequence on that matches a filter, or nil.
func (a api) firstMessage(ctx context.Context, stream, filter string, from uint64) (*archive.Message, error) {
	request := jsapi.AppendJSON(nil, &jsapi.MsgGetRequest{Seq: max(from, 1), NextFor: filter})
	body, err := a.request(ctx, cmp.Or(a.prefix, "$JS.API")+".STREAM.MSG.GET."+stream, request)

	// Unlike call, this decodes the answer only once.
	var answer struct {
		Error   *jsapi.Error    `json:"error"`
		Message jsapi.StoredMsg `json:"message"`
	}
	if err == nil {
		err = json.Unmarshal(body, &answer)
	}

	m := &answer.Message
	switch {
	case err != nil:
	case jsapi.CodeNoMessageFound.Is(answer.Error):
		return nil, nil
	case answer.Error != nil:
		err = &upload.Refusal{Cause: answer.Error}
	case m.Seq < max(from, 1):
		err = fmt.Errorf("the server has sent message %d", m.Seq)
	default:
		return &archive.Message{Seq: m.Seq, Time: int64(m.Time), Subject: []byte(m.Subject), Header: m.Header, Payload: m.Data}, nil
	}
	return nil, fmt.Errorf("read message %d: %w", from, err)
}
