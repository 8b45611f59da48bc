package importer

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"

	"weir/model/archive"
	"weir/model/archive/upload"
	"weir/model/header"
	"weir/model/jsapi"
)

const (
	// pullerPrefix begins the names of the import's own consumers, which it does not copy.
	pullerPrefix = "weir-import-"
	// pullMessages bounds one pull, as windowBytes does.
	pullMessages = 8192
)

// puller reads a range of a stream through an ephemeral consumer without acks. Only limits retention is unaffected by that.
type puller struct {
	server       api
	conn         *rawConn
	stream, name string
	last         uint64
	batch        int

	delivered uint64
	ready     []archive.Message
	ended     bool
}

// pull begins to read the sequences from first to last. The caller closes the puller.
func (a api) pull(ctx context.Context, info *streamInfo, first, last uint64) (*puller, error) {
	if limit := info.Config.MaxConsumers; limit > 0 && info.State.Consumers+1 >= limit {
		return nil, errors.New("its max_consumers leaves none to spare")
	}
	conn, err := dialLike(ctx, a.nc)
	if err != nil {
		return nil, err
	}

	p := &puller{server: a, conn: conn, stream: info.Config.Name, name: pullerPrefix + rand.Text(), last: last}
	request := jsapi.AppendJSON(nil, map[string]any{"stream_name": p.stream, "config": map[string]any{
		"name": p.name, "deliver_policy": "by_start_sequence", "opt_start_seq": max(first, 1), "ack_policy": "none",
		"mem_storage": true, "num_replicas": 1, "inactive_threshold": cmp.Or(min(info.Config.ConsumerLimits.InactiveThreshold, requestTimeout), requestTimeout),
	}})
	var created struct{ Config jsapi.ConsumerConfig }
	if err := p.call("CREATE", request, &created); err != nil {
		return nil, errors.Join(err, conn.socket.Close())
	}
	p.batch = cmp.Or(min(created.Config.MaxBatch, pullMessages), pullMessages)
	return p, nil
}

func (p *puller) close() {
	_ = p.call("DELETE", nil, &struct{}{}) // otherwise it ends by itself
	_ = p.conn.socket.Close()
}

func (p *puller) request(verb string, body []byte) (reply string, err error) {
	return p.conn.request(fmt.Sprintf("%s.CONSUMER.%s.%s.%s", cmp.Or(p.server.prefix, "$JS.API"), verb, p.stream, p.name), body)
}

func (p *puller) call(verb string, body []byte, out any) error {
	reply, err := p.request(verb, body)
	for err == nil {
		var m archive.Message
		if m, _, err = p.conn.receive(); err == nil && string(m.Subject) == reply {
			return upload.Decode(m.Payload, out)
		}
	}
	return err
}

// next returns the next message, or nil if the consumer has no more. That can be early, as it may read a replica that is behind.
func (p *puller) next(ctx context.Context) (*archive.Message, error) {
	if len(p.ready) == 0 && !p.ended {
		if err := cmp.Or(p.fill(), ctx.Err()); err != nil {
			return nil, err
		}
	}
	if len(p.ready) == 0 {
		return nil, nil
	}

	m := &p.ready[0]
	p.ready = p.ready[1:]
	return m, nil
}

// fill reads all of one pull, so that the server never waits for a slow target.
func (p *puller) fill() error {
	room := windowBytes + p.server.nc.MaxPayload()
	reply, err := p.request("MSG.NEXT", fmt.Appendf(nil, `{"batch":%d,"max_bytes":%d,"no_wait":true}`, p.batch, room))
	if err != nil {
		return err
	}

	// nats-server sends no status if the messages fill the room exactly.
	for len(p.ready) < p.batch && room != 0 && !p.ended {
		m, ack, err := p.conn.receive()
		switch {
		case err != nil:
			return err
		case string(m.Subject) == reply: // a status ends the pull
			return nil
		case len(ack) == 0: // the status of an earlier one
		default:
			room -= int64(len(m.Subject) + len(ack) + len(m.Header) + len(m.Payload))
			if err := p.take(m, ack); err != nil {
				return err
			}
		}
	}
	return nil
}

// take completes a delivery from its ack subject, $JS.ACK.[DOMAIN.ACCOUNT.]STREAM.CONSUMER.DELIVERIES.SEQ.CONSUMER_SEQ.TIME.PENDING.
func (p *puller) take(m archive.Message, ack []byte) error {
	_, rest, _ := bytes.Cut(ack, []byte(p.name))
	rest = bytes.TrimPrefix(rest, []byte("."))

	// Between servers the subject travels behind the ack subject and an "@". nats-server 2.10 parts them at the last one.
	rest, start, parted := bytes.Cut(rest, []byte("@"))
	if parted {
		m.Subject = fmt.Appendf(nil, "%s@%s", start, m.Subject)
	}

	var numbers [5]uint64
	for i := range numbers {
		var token []byte
		token, rest, _ = bytes.Cut(rest, []byte("."))
		numbers[i] = header.ParseSequence(token)
	}
	seq, delivery, stored, pending := numbers[1], numbers[2], numbers[3], numbers[4]

	// A lost delivery would pass for a deleted message.
	if p.delivered++; delivery != p.delivered {
		return fmt.Errorf("delivery %d is missing before %.200q", p.delivered, ack)
	}

	p.ended = seq >= p.last || pending == 0
	if seq <= p.last {
		m.Seq, m.Time = seq, int64(stored)
		p.ready = append(p.ready, m)
	}
	return nil
}
