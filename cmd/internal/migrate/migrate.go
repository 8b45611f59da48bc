// Package migrate copies the streams of a running server, Weir or nats-server, into another one.
//
// It promises that each stream arrives whole or not at all, with its consumers and their pending acks; that what arrived is
// read back and compared with what was sent, message for message; and that everything which could not be taken is named
// with the reason. Buckets and object stores are streams. The source is only read, and may be in use meanwhile.
package migrate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/nats-io/nats.go"

	"weir/model/jsapi"
)

// Options say what to copy.
type Options struct {
	// From and To are the connections to both servers, each in the account whose streams are meant.
	From, To *nats.Conn
	// Streams are the names of the streams to copy; none: all.
	Streams []string
	// Replicas is the number of replicas that the copies get; 0: as many as the source has, or one on a server on its own.
	Replicas int
	// Out gets the progress.
	Out io.Writer
}

// ErrIncomplete means that something was not copied or differs from the source. The output has the details.
var ErrIncomplete = errors.New("not everything was copied")

// requestTimeout bounds the wait for an answer. The last one of a restore comes when the stream is whole.
const requestTimeout = 30 * time.Second

// source is a stream to be copied.
type source struct {
	name   string
	config json.RawMessage
	mirror bool
}

// Run copies the streams.
func Run(ctx context.Context, o *Options) error {
	sources, err := list(ctx, o)
	if err != nil {
		return err
	}
	failed := 0
	for i := range sources {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := o.copy(ctx, &sources[i]); err != nil {
			failed++
			fmt.Fprintf(o.Out, "%s: NOT COPIED: %v\n", sources[i].name, err)
		}
	}
	fmt.Fprintf(o.Out, "%d of %d streams copied and compared\n", len(sources)-failed, len(sources))
	if failed > 0 {
		return ErrIncomplete
	}
	return nil
}

// list asks for the streams to be copied. Mirrors come last, behind the streams that they copy.
func list(ctx context.Context, o *Options) ([]source, error) {
	var sources []source
	for offset := 0; ; {
		var page struct {
			Total   int `json:"total"`
			Streams []struct {
				Config json.RawMessage `json:"config"`
			} `json:"streams"`
			Missing []string `json:"missing"`
		}
		if err := on(o.From).call(ctx, "STREAM.LIST", map[string]int{"offset": offset}, &page); err != nil {
			return nil, fmt.Errorf("list the streams: %w", err)
		}
		if len(page.Missing) > 0 {
			return nil, fmt.Errorf("the source can not read the streams %v now", page.Missing)
		}
		for _, s := range page.Streams {
			var config struct {
				Name   string          `json:"name"`
				Mirror json.RawMessage `json:"mirror"`
			}
			if err := json.Unmarshal(s.Config, &config); err != nil {
				return nil, fmt.Errorf("configuration of a stream: %w", err)
			}
			if len(o.Streams) == 0 || slices.Contains(o.Streams, config.Name) {
				sources = append(sources, source{config.Name, s.Config, len(config.Mirror) > 0})
			}
		}
		if offset += len(page.Streams); offset >= page.Total || len(page.Streams) == 0 {
			break
		}
	}
	for _, name := range o.Streams {
		if !slices.ContainsFunc(sources, func(s source) bool { return s.name == name }) {
			return nil, fmt.Errorf("the source has no stream %q", name)
		}
	}
	slices.SortStableFunc(sources, func(a, b source) int { return rank(a.mirror) - rank(b.mirror) })
	return sources, nil
}

func rank(last bool) int {
	if last {
		return 1
	}
	return 0
}

// api is the JetStream API of a server.
type api struct{ nc *nats.Conn }

func on(nc *nats.Conn) api { return api{nc} }

// call makes a request and decodes the answer into out. The error is that of the API, if it has one.
func (a api) call(ctx context.Context, subject string, request, out any) error {
	body, err := json.Marshal(request)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	answer, err := a.nc.RequestWithContext(ctx, "$JS.API."+subject, body)
	if err != nil {
		return err
	}
	return decode(answer.Data, out)
}

func decode(data []byte, out any) error {
	var failed struct {
		Error *jsapi.Error `json:"error"`
	}
	if err := json.Unmarshal(data, &failed); err != nil {
		return fmt.Errorf("answer of %d bytes: %w", len(data), err)
	}
	if failed.Error != nil {
		return &refusal{failed.Error}
	}
	return json.Unmarshal(data, out)
}

// refusal is an error of the API.
type refusal struct{ err *jsapi.Error }

// Error implements error.
func (r *refusal) Error() string { return fmt.Sprintf("%s (%d)", r.err.Description, r.err.ErrCode) }
