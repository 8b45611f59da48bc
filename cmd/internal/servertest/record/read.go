package record

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/linearizability/history"
)

// getRequest is the body of a request for one message.
type getRequest struct {
	Seq    uint64 `json:"seq,omitempty"`
	LastOf string `json:"last_by_subj,omitempty"`
	NextOf string `json:"next_by_subj,omitempty"`
}

// GetLast reads the last message of a subject or a filter, by a direct get or from the leader. That there is none is no error.
func (c *Client) GetLast(ctx context.Context, stream, filter string, direct bool) error {
	return c.get(ctx, c.Begin(history.Record{Kind: history.GetLast, Stream: stream, Subject: filter}), direct)
}

// GetSeq does the same for the message with a sequence.
func (c *Client) GetSeq(ctx context.Context, stream string, seq uint64, direct bool) error {
	return c.get(ctx, c.Begin(history.Record{Kind: history.GetSeq, Stream: stream, At: seq}), direct)
}

func (c *Client) get(ctx context.Context, op *Op, direct bool) error {
	get := c.getFromLeader
	if direct {
		get = c.getDirectly
	}

	m, err := get(ctx, op.Stream, getRequest{Seq: op.At, LastOf: op.Subject})
	if m != nil {
		op.Seq, op.Time = m.Sequence, m.Time.UnixNano()
		op.Value, op.MsgID = c.Log.value(m.Header, m.Data), m.Header.Get(nats.MsgIdHdr)
		op.Subject = cmp.Or(op.Subject, m.Subject)
	}
	return c.End(op, err)
}

// getFromLeader returns nil and no error if there is no such message.
func (c *Client) getFromLeader(ctx context.Context, stream string, request getRequest) (*jetstream.RawStreamMsg, error) {
	var answer struct {
		Message struct {
			Subject    string
			Seq        uint64
			Hdrs, Data []byte
			Time       time.Time
		}
	}
	err := Request(ctx, c.JS.Conn(), "STREAM.MSG.GET."+stream, request, &answer)
	if e := answerIn(err); e != nil && e.ErrCode == int(jetstream.JSErrCodeMessageNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}

	stored := &answer.Message
	m := &jetstream.RawStreamMsg{Subject: stored.Subject, Sequence: stored.Seq, Data: stored.Data, Time: stored.Time}
	if len(stored.Hdrs) > 0 {
		if m.Header, err = nats.DecodeHeadersMsg(stored.Hdrs); err != nil {
			return nil, err
		}
	}
	return m, nil
}

// getDirectly returns nil and no error if there is no such message.
func (c *Client) getDirectly(ctx context.Context, stream string, request getRequest) (*jetstream.RawStreamMsg, error) {
	subject := "$JS.API.DIRECT.GET." + stream
	body, _ := json.Marshal(request) // A number and a string cannot fail.
	if literal := request.LastOf != "" && !strings.ContainsAny(request.LastOf, "*>"); literal {
		subject, body = subject+"."+request.LastOf, nil
	}

	answer, err := c.JS.Conn().RequestWithContext(ctx, subject, body)
	if err != nil {
		return nil, err
	}
	header := answer.Header
	if header.Get("Status") == "404" {
		return nil, nil
	}

	seq, seqErr := strconv.ParseUint(header.Get(jetstream.SequenceHeader), 10, 64)
	stamp, stampErr := time.Parse(time.RFC3339Nano, header.Get(jetstream.TimeStampHeaer))
	if seqErr != nil || stampErr != nil {
		return nil, fmt.Errorf("the answer to a direct get is no stored message: %v", header)
	}
	return &jetstream.RawStreamMsg{Subject: header.Get(jetstream.SubjectHeader), Sequence: seq, Header: header, Data: answer.Data, Time: stamp}, nil
}

// Info reads the state of a stream.
func (c *Client) Info(ctx context.Context, stream string) (info jetstream.StreamInfo, err error) {
	op := c.Begin(history.Record{Kind: history.Info, Stream: stream})

	err = Request(ctx, c.JS.Conn(), "STREAM.INFO."+stream, nil, &info)
	op.First, op.Seq, op.Messages = info.State.FirstSeq, info.State.LastSeq, info.State.Msgs
	return info, c.End(op, err)
}
