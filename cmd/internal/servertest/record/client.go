package record

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/linearizability/history"
	"weir/linearizability/refusal"
	"weir/linearizability/witness"
)

// Client makes requests with nats.go, and records each with its outcome. Its methods may be called concurrently. They return the error
// of the request.
type Client struct {
	Log *Log
	// JS is the connection. The caller makes it, and may replace it between requests.
	JS jetstream.JetStream
	// Number names the client in reports, and Server its server. Without a Server, the connection is asked at each request.
	Number int
	Server string
	// AnyServer says that the server need not be Weir. Only client errors are then taken to promise that a request had no effect.
	AnyServer bool
	// Ended, if not nil, is called with each operation when its outcome is known or the client has given up.
	Ended func(*Op)
}

// NewClient returns a client with the next number and no connection.
func (l *Log) NewClient() *Client { return &Client{Log: l, Number: int(l.clients.Add(1))} }

// Connect returns a new client with a connection, which the caller closes.
func (l *Log) Connect(urls string, options ...nats.Option) (*Client, error) {
	c := l.NewClient()
	return c, c.Connect(urls, options...)
}

// Connect replaces the client's connection.
func (c *Client) Connect(urls string, options ...nats.Option) error {
	c.Close()

	nc, err := nats.Connect(urls, options...)
	if err != nil {
		return err
	}
	c.JS, err = jetstream.New(nc)
	return err
}

// Close closes the connection, if there is one.
func (c *Client) Close() {
	if c.JS != nil {
		c.JS.Conn().Close()
	}
}

// Begin records a request that is about to be sent. Only clients of other protocols need to call it themselves, and then End.
func (c *Client) Begin(request history.Record) *Op {
	op := &Op{Op: witness.Op{Record: request, Server: c.Server}}
	if op.Server == "" && c.JS != nil {
		op.Server = c.JS.Conn().ConnectedServerName()
	}
	if op.Kind == history.Publish {
		op.reconnects = c.reconnects()
	}
	op.Client, op.Call, op.Return = c.Number, c.Log.Now(), history.Never

	c.Log.Add(op)
	return op
}

// End records the outcome that err stands for, and returns err. The caller has filled in the result.
func (c *Client) End(op *Op, err error) error {
	if outcome := c.outcome(op, err); outcome != history.Unknown {
		c.Log.End(op, outcome)
	}

	c.notify(op)
	return err
}

func (c *Client) outcome(op *Op, err error) history.Outcome {
	switch answer := answerIn(err); {
	case err == nil:
		return history.OK
	case answer == nil, answer.NotStored() && c.mayHideAttempt(op):
		return history.Unknown
	case c.AnyServer:
		return answer.Apply(&op.Record, refusal.AnyServer)
	default:
		return answer.Apply(&op.Record, refusal.Weir)
	}
}

// mayHideAttempt reports whether the library may have sent a publish before the attempt that was answered, with an unknown outcome.
// Libraries may resend after a reconnect, and the creation of a key tries again after any error if it finds a delete marker. A retry after
// "no responders" hides nothing, because that attempt was refused too.
func (c *Client) mayHideAttempt(op *Op) bool { return op.CreatesKey || c.reconnects() != op.reconnects }

func (c *Client) reconnects() uint64 {
	if c.JS == nil {
		return 0
	}
	return c.JS.Conn().Stats().Reconnects
}

func (c *Client) notify(op *Op) {
	if c.Ended != nil {
		c.Ended(op)
	}
}

// Known reports whether a server has decided on a request, for it or against it. Otherwise the request is worth repeating.
func Known(err error) bool {
	answer := answerIn(err)
	return err == nil || answer != nil && answer.Definite()
}

// answerIn returns the answer of a server that err stands for, or nil.
func answerIn(err error) *refusal.Error {
	if errors.Is(err, jetstream.ErrNoStreamResponse) || errors.Is(err, nats.ErrNoResponders) {
		return refusal.NoResponders()
	}

	failure, ok := errors.AsType[jetstream.JetStreamError](err)
	if !ok || failure.APIError() == nil {
		return nil
	}
	e := failure.APIError()
	return &refusal.Error{Code: e.Code, ErrCode: int(e.ErrorCode), Description: e.Description}
}

// CreateStream creates a stream, and tells the log by which rules to judge it.
func (c *Client) CreateStream(ctx context.Context, config jetstream.StreamConfig) (jetstream.Stream, error) {
	c.Log.Configure(&config)
	return c.JS.CreateStream(ctx, config)
}

// Request sends request as JSON to "$JS.API." + subject and decodes the response into answer, without recording either. Both may be nil.
// An error of the API is returned as a *jetstream.APIError.
func Request(ctx context.Context, nc *nats.Conn, subject string, request, answer any) error {
	var body []byte
	if request != nil {
		var err error
		if body, err = json.Marshal(request); err != nil {
			return err
		}
	}

	m, err := nc.RequestWithContext(ctx, "$JS.API."+subject, body)
	if err != nil {
		return err
	}

	var failed struct {
		Error *jetstream.APIError `json:"error"`
	}
	if err := json.Unmarshal(m.Data, &failed); err != nil {
		return fmt.Errorf("%s answered %q: %w", subject, m.Data, err)
	}
	if failed.Error != nil {
		return failed.Error
	}
	if answer == nil {
		return nil
	}
	return json.Unmarshal(m.Data, answer)
}
