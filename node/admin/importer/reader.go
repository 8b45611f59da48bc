package importer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"unicode/utf8"

	"weir/model/archive"
	"weir/model/jsapi"
)

// pullWorthy is the number of messages from which on a consumer costs less than a request for each.
const pullWorthy = 256

// reader returns the messages of a stream from a sequence to the end in its info, byte for byte. It uses a consumer for many messages
// if it may, and a scan otherwise. JSON alters a subject that is not UTF-8, so from there on it needs a consumer or a snapshot.
type reader struct {
	server api
	info   *streamInfo
	// from is the first sequence that is still to read.
	from uint64
	// mayPull allows a consumer for the sake of speed. pullErr says why that was given up.
	mayPull bool
	pullErr error

	// At most one of these is set. bulkFrom is where bulk has begun.
	scan     *scan
	bulk     *contents
	bulkFrom uint64
}

func (r *reader) close() {
	if r.bulk != nil {
		r.bulk.close()
	}
	r.bulk, r.scan = nil, nil
}

// next returns the next message, which is valid until the next call, or nil at the end.
func (r *reader) next(ctx context.Context) (m *archive.Message, err error) {
	last := r.info.State.LastSeq
	for m == nil && err == nil && r.from <= last {
		switch {
		case r.bulk != nil:
			m = r.nextInBulk(ctx)
		case r.scan != nil:
			m, err = r.nextScanned(ctx)
		case r.mayPull && r.pullErr == nil && r.suitsConsumer() && min(last-r.from, r.info.State.Msgs) >= pullWorthy:
			r.openConsumer(ctx)
		default:
			r.scan = r.server.scan(r.info.Config.Name, [2]uint64{r.from, last})
		}
	}

	if m == nil || m.Seq > last {
		return nil, err
	}
	r.from = m.Seq + 1
	return m, nil
}

func (r *reader) suitsConsumer() bool { return r.info.Config.Retention == jsapi.LimitsRetention }

func (r *reader) openConsumer(ctx context.Context) {
	var p *puller
	if p, r.pullErr = r.server.pull(ctx, r.info, r.from, r.info.State.LastSeq); p != nil {
		r.bulk, r.bulkFrom = &contents{next: p.next, close: p.close}, r.from
	}
}

// leaveScan goes on at a message in a way that keeps its subject.
func (r *reader) leaveScan(ctx context.Context, seq uint64) (err error) {
	if r.bulkFrom == seq {
		return errors.New("it was not delivered otherwise")
	}
	r.scan, r.from, r.bulkFrom = nil, seq, seq
	if r.suitsConsumer() && r.pullErr == nil {
		r.openConsumer(ctx)
	}

	switch {
	case r.bulk != nil:
	case r.info.sendsArchive():
		r.bulk, err = r.server.open(ctx, view{info: r.info}, false)
	default: // during the snapshot of an older server, acks remove no messages
		err = errors.New("this server has no other way to send it")
	}
	return err
}

// nextInBulk returns nil if it has to be called again, or has ended. Only a scan decides that no message is left.
func (r *reader) nextInBulk(ctx context.Context) *archive.Message {
	m, err := r.bulk.next(ctx)
	switch {
	case m == nil:
		r.close()
		if r.from == r.bulkFrom { // another consumer would get no further
			r.mayPull, r.pullErr = false, err
		}
	case m.Seq >= r.from:
		return m
	}
	return nil
}

// nextScanned returns nil at the end, and when it hands over to bulk.
func (r *reader) nextScanned(ctx context.Context) (*archive.Message, error) {
	m, err := r.scan.next(ctx)
	if m == nil && err == nil {
		r.from = r.info.State.LastSeq + 1
	}
	if m == nil || !bytes.ContainsRune(m.Subject, utf8.RuneError) {
		return m, err
	}

	// The publisher may have written that character itself.
	same, err := r.server.firstMessage(ctx, r.info.Config.Name, string(m.Subject), m.Seq)
	if err != nil || same != nil && same.Seq == m.Seq {
		return same, err
	}

	if err := r.leaveScan(ctx, m.Seq); err != nil {
		return nil, fmt.Errorf("the subject of message %d is not UTF-8, which a request would alter: %w; "+
			"have the message consumed or deleted, or import a file stream without --follow", m.Seq, err)
	}
	return nil, nil
}
