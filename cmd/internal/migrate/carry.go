package migrate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"

	"weir/model/jsapi"
)

// The chunk size, and the limit on data in flight from the source.
const (
	chunkBytes  = 512 << 10
	windowBytes = 4 << 20
)

// progressEvery is the time between two lines about one stream.
const progressEvery = 2 * time.Second

// snapshot is an incoming stream archive.
type snapshot struct {
	sub   *nats.Subscription
	state jsapi.StreamState
}

// begin asks a server for the archive of a stream.
func begin(ctx context.Context, nc *nats.Conn, name string) (*snapshot, error) {
	sub, err := nc.SubscribeSync(nats.NewInbox())
	if err != nil {
		return nil, err
	}
	if err := sub.SetPendingLimits(-1, 2*windowBytes); err != nil {
		return nil, errors.Join(err, sub.Unsubscribe())
	}
	var begun struct {
		State jsapi.StreamState `json:"state"`
	}
	request := jsapi.SnapshotRequest{DeliverSubject: sub.Subject, ChunkSize: chunkBytes, WindowSize: windowBytes}
	if err := on(nc).call(ctx, "STREAM.SNAPSHOT."+name, request, &begun); err != nil {
		return nil, errors.Join(fmt.Errorf("backup: %w", err), sub.Unsubscribe())
	}
	return &snapshot{sub, begun.State}, nil
}

// next returns the next chunk, nil at the end. The caller acknowledges it when it has dealt with it.
func (s *snapshot) next(ctx context.Context) (*nats.Msg, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	m, err := s.sub.NextMsgWithContext(ctx)
	if err != nil {
		return nil, fmt.Errorf("backup: %w", err)
	}
	if len(m.Data) > 0 {
		return m, nil
	}
	if status := m.Header.Get("Status"); status != "" && status != "204" {
		return nil, fmt.Errorf("backup: %s %s", status, m.Header.Get("Description"))
	}
	return nil, nil
}

func acknowledge(m *nats.Msg) error {
	if m.Reply == "" {
		return nil
	}
	return m.Respond(nil)
}

// copy carries one stream over and compares what arrived.
func (o *Options) copy(ctx context.Context, s *source) error {
	var there struct{}
	if err := on(o.To).call(ctx, "STREAM.INFO."+s.name, struct{}{}, &there); err == nil {
		return errors.New("there is a stream of that name already; delete it there, or name the others by --stream")
	}
	from, err := begin(ctx, o.From, s.name)
	if err != nil {
		return err
	}
	defer func() { _ = from.sub.Unsubscribe() }()
	to, err := o.restore(ctx, s, &from.state)
	if err != nil {
		return err
	}
	sent, bytes, told := newContent(), 0, time.Now()
	for {
		chunk, err := from.next(ctx)
		if err != nil {
			return err
		}
		if chunk == nil {
			break
		}
		if err := sent.add(chunk.Data); err != nil {
			return fmt.Errorf("%w; archives of nats-server before 2.15 are not taken, bring the source to that version first", err)
		}
		if _, err := o.send(ctx, to, chunk.Data); err != nil {
			return err
		}
		if err := acknowledge(chunk); err != nil {
			return err
		}
		if bytes += len(chunk.Data); time.Since(told) >= progressEvery {
			told = time.Now()
			fmt.Fprintf(o.Out, "%s: %d of %d messages\n", s.name, sent.messages, from.state.Msgs)
		}
	}
	done, err := o.send(ctx, to, nil)
	if err != nil {
		return err
	}
	if !done {
		return errors.New("restore: the server did not confirm the end of the archive")
	}
	if err := o.compare(ctx, s.name, sent); err != nil {
		return fmt.Errorf("it arrived, but %w", err)
	}
	fmt.Fprintf(o.Out, "%s: %d messages and %d consumers, compared\n", s.name, sent.messages, len(sent.consumers))
	return nil
}

// restore asks for the subject to which the archive of a stream is to be sent.
func (o *Options) restore(ctx context.Context, s *source, state *jsapi.StreamState) (string, error) {
	replicas := o.Replicas
	for {
		config := map[string]json.RawMessage{}
		if err := json.Unmarshal(s.config, &config); err != nil {
			return "", err
		}
		if replicas > 0 {
			config["num_replicas"] = json.RawMessage(fmt.Sprint(replicas))
		}
		var begun jsapi.RestoreResponse
		err := on(o.To).call(ctx, "STREAM.RESTORE."+s.name, map[string]any{"config": config, "state": state}, &begun)
		var refused *refusal
		if errors.As(err, &refused) && jsapi.CodeStreamReplicasNotSupported.Is(refused.err) && replicas == 0 {
			replicas = 1
			fmt.Fprintf(o.Out, "%s: gets one replica, as the server is on its own\n", s.name)
			continue
		}
		if err != nil {
			return "", fmt.Errorf("restore: %w", err)
		}
		return begun.DeliverSubject, nil
	}
}

// send sends a chunk and reports whether the stream is restored.
func (o *Options) send(ctx context.Context, to string, chunk []byte) (done bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	answer, err := o.To.RequestWithContext(ctx, to, chunk)
	if err != nil {
		return false, fmt.Errorf("restore: %w", err)
	}
	if len(answer.Data) == 0 {
		return false, nil
	}
	var restored struct{}
	return true, decode(answer.Data, &restored)
}
