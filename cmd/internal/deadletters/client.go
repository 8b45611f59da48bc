// Package deadletters finds the dead letters of streams, and retries their messages. It does the work of `weir dead-letters`.
//
// It is an ordinary client of the JetStream API. It creates no consumer, because a work queue allows only one for each subject, and
// because a consumer would end the problem that reports unread dead letters.
package deadletters

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"weir/model/jsapi"
	"weir/node/admin/connect"
)

// Client works on the streams of one account. It reads the configurations of streams and consumers only once, so it serves one command.
// It is not safe for concurrent use.
type Client struct {
	conn     *connect.Conn
	timeout  time.Duration
	progress io.Writer

	// Each request has a number, with which its reply subject ends. sent is the next number.
	replies *nats.Subscription
	inbox   string
	sent    int

	streams map[string]*stream
	account []*jsapi.StreamConfig // nil until it is needed
}

// NewClient returns a client that waits up to timeout for each response, and reports on long work to progress.
func NewClient(conn *connect.Conn, timeout time.Duration, progress io.Writer) (*Client, error) {
	inbox := conn.NewInbox() + "."
	replies, err := conn.SubscribeSync(inbox + "*")
	if err != nil {
		return nil, err
	}
	c := &Client{conn: conn, timeout: timeout, progress: progress, replies: replies, inbox: inbox, streams: map[string]*stream{}}
	return c, replies.SetPendingLimits(-1, -1) // the callers of exchange bound what is under way
}

// answer is the reply to a request, or the reason why the request could not be sent.
type answer struct {
	data   []byte
	unsent error
}

// exchange sends requests in their order without waiting in between, and returns their answers. It sets their reply subjects.
func (c *Client) exchange(requests []*nats.Msg) ([]answer, error) {
	first := c.sent
	c.sent += len(requests)

	answers := make([]answer, len(requests))
	awaited := make([]bool, len(requests))
	for i, request := range requests {
		request.Reply = c.inbox + strconv.Itoa(first+i)
		answers[i].unsent = c.conn.PublishMsg(request)
		awaited[i] = answers[i].unsent == nil
	}

	for oldest := range requests {
		for awaited[oldest] {
			reply, err := c.replies.NextMsg(c.timeout)
			if err != nil {
				return nil, c.unanswered(requests[oldest], err)
			}
			number, err := strconv.Atoi(strings.TrimPrefix(reply.Subject, c.inbox))
			if i := number - first; err == nil && i >= 0 && i < len(requests) && awaited[i] {
				answers[i].data, awaited[i] = reply.Data, false
			}
		}
	}
	if c.conn.IsClosed() {
		return nil, fmt.Errorf("the connection has ended: %w", cmp.Or(c.conn.LastError(), nats.ErrConnectionClosed))
	}
	return answers, nil
}

func (c *Client) unanswered(request *nats.Msg, err error) error {
	if denied := c.conn.LastError(); errors.Is(denied, nats.ErrPermissionViolation) {
		return fmt.Errorf("%w; weir dead-letters --help lists the permissions that the user needs", denied)
	}
	return fmt.Errorf("no response to %s: %w; check that the account has JetStream and that the stream has a leader",
		request.Subject, cmp.Or(c.conn.LastError(), err))
}

// request returns a request to the JetStream API, such as "STREAM.LIST".
func (c *Client) request(words string, body any) *nats.Msg {
	return &nats.Msg{Subject: c.conn.API(words), Data: jsapi.AppendJSON(nil, body)}
}

// callAll exchanges API requests and decodes their responses. An error with one of the tolerated codes yields a nil response.
func callAll[Response any](c *Client, requests []*nats.Msg, tolerated ...jsapi.Code) ([]*Response, error) {
	answers, err := c.exchange(requests)
	if err != nil {
		return nil, err
	}

	responses := make([]*Response, len(answers))
	for i, a := range answers {
		var common jsapi.Response
		err := cmp.Or(a.unsent, json.Unmarshal(a.data, &common))
		switch {
		case err != nil:
		case common.Error == nil:
			responses[i] = new(Response)
			err = json.Unmarshal(a.data, responses[i])
		case !slices.Contains(tolerated, common.Error.ErrCode):
			err = errors.New(common.Error.Description)
		}
		if err != nil {
			return nil, fmt.Errorf("request %s: %w", requests[i].Subject, err)
		}
	}
	return responses, nil
}

// call is callAll for one request.
func call[Response any](c *Client, words string, body any) (*Response, error) {
	responses, err := callAll[Response](c, []*nats.Msg{c.request(words, body)})
	if err != nil {
		return nil, err
	}
	return responses[0], nil
}

// get reads messages of a stream. A message that does not exist is nil.
func (c *Client) get(stream string, wanted []jsapi.MsgGetRequest) ([]*jsapi.StoredMsg, error) {
	requests := make([]*nats.Msg, len(wanted))
	for i := range wanted {
		requests[i] = c.request("STREAM.MSG.GET."+stream, wanted[i])
	}
	responses, err := callAll[jsapi.MsgGetResponse](c, requests, jsapi.CodeNoMessageFound)

	messages := make([]*jsapi.StoredMsg, len(responses))
	for i, response := range responses {
		if response != nil {
			messages[i] = response.Message
		}
	}
	return messages, err
}

// count returns the number of messages of a stream that match each of the patterns.
func (c *Client) count(stream string, patterns []string) ([]uint64, error) {
	requests := make([]*nats.Msg, len(patterns))
	for i, pattern := range patterns {
		requests[i] = c.request("STREAM.INFO."+stream, jsapi.StreamInfoRequest{SubjectsFilter: pattern})
	}
	infos, err := callAll[jsapi.StreamInfo](c, requests)

	counts := make([]uint64, len(infos))
	for i, info := range infos {
		for _, on := range info.State.Subjects {
			counts[i] += on.Msgs
		}
	}
	return counts, err
}

func (c *Client) info(stream string) (*jsapi.StreamInfo, error) {
	return call[jsapi.StreamInfo](c, "STREAM.INFO."+stream, jsapi.StreamInfoRequest{})
}
