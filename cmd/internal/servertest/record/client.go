package record

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/linearizability/history"
	"weir/linearizability/witness"
)

// Client makes requests with nats.go, and records each with its outcome. Its methods may be called concurrently. They return the error
// of the request; Known tells whether that leaves the outcome open.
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
	op.Client, op.Call, op.Return = c.Number, c.Log.Now(), history.Never

	c.Log.Add(op)
	return op
}

// End records the outcome that err stands for, and returns err. The caller has filled in the result.
func (c *Client) End(op *Op, err error) error {
	if err == nil {
		c.Log.End(op, history.OK)
	} else if refusal := refusalIn(err); c.believes(refusal) && !op.Reads() { // A refused read has seen nothing.
		op.SetRefusal(refusal)
		c.Log.End(op, history.Rejected)
	}

	c.notify(op)
	return err
}

func (c *Client) believes(refusal *jetstream.APIError) bool {
	return refusal != nil && (refusal.Code < 500 || !c.AnyServer)
}

func (c *Client) notify(op *Op) {
	if c.Ended != nil {
		c.Ended(op)
	}
}

// Known reports whether a request has succeeded, or has been refused and so had no effect.
func Known(err error) bool { return err == nil || refusalIn(err) != nil }

// Server errors of Weir that, like all client errors, promise that the request had no effect.
const (
	deleteFailed jetstream.ErrorCode = 10057
	storeFailed  jetstream.ErrorCode = 10077
)

// refusalIn returns the API error in err if it proves that the request had no effect, and otherwise nil.
func refusalIn(err error) *jetstream.APIError {
	failure, ok := errors.AsType[jetstream.JetStreamError](err)
	if !ok || failure.APIError() == nil {
		return nil
	}

	e := failure.APIError()
	if e.Code < 500 || e.ErrorCode == deleteFailed || e.ErrorCode == storeFailed {
		return e
	}
	return nil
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
