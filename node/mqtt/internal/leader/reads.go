package leader

import (
	"weir/disk/msgstore"
	"weir/model/mqtt"
	"weir/spec/ident"
)

// Retained messages and the queue of a returning session are often on the disk only. A connection reads a batch of them at once, so that it
// does not wait for the disk after each. A batch has only deliveries that are already in the session's window.
//
// No message is held here. Reads nearly always end in order, and each becomes an event at once. A message that arrives before an earlier
// one is dropped, and the next batch reads it again.

const (
	// readsMax bounds the batches that are being read for one gateway. A connection has at most one of them.
	readsMax = 32
	// batchDeliveries is how many deliveries a batch covers at most.
	batchDeliveries = 16
	// aheadBytes bounds the messages in all batches of a gateway, apart from the first of each. They are sent even if the route has filled
	// up since their batch began.
	aheadBytes = 1 << 20
)

// readBatch is the reads of one connection.
type readBatch struct {
	conn ident.Conn
	// open counts the reads that have not ended, and bytesAhead is the batch's part of attachment.bytesAhead.
	open, bytesAhead int
	// failed is set if the first message is unreadable.
	failed bool
}

// inMemory returns the message of a delivery, unless it has to be read from the disk. The message is empty if it is gone.
func (a *attachment) inMemory(d *mqtt.Delivery) (m msgstore.Msg, ok bool) {
	if d.Received {
		return msgstore.Msg{}, true
	}
	if m, ok = a.stream.leader.Groups.Cached(a.stream.group, d.Seq); ok {
		return m, true
	}
	_, stored := a.stream.group.Index.Lookup(d.Seq)
	return msgstore.Msg{}, !stored
}

// read starts a batch for a connection's next deliveries, of which the first is not in memory, or makes the connection wait for another
// batch to end. It returns the number of deliveries that it has looked at.
func (a *attachment) read(conn ident.Conn, next []mqtt.Delivery) (count int) {
	if a.reads >= readsMax {
		a.reading = append(a.reading, conn)
		return 1
	}

	a.reads++
	b := &readBatch{conn: conn}
	a.fetch(b, &next[0])
	for count = 1; count < min(len(next), batchDeliveries); count++ {
		d := &next[count]
		known, _ := a.stream.group.Stream.Get(d.Seq)
		if a.bytesAhead+known.Size > aheadBytes {
			break
		}
		a.bytesAhead += known.Size
		b.bytesAhead += known.Size
		if _, ok := a.inMemory(d); !ok {
			a.fetch(b, d)
		}
	}
	return count
}

// fetch adds a read to a batch. The message is not in memory, so the read ends in a later step.
func (a *attachment) fetch(b *readBatch, d *mqtt.Delivery) {
	number, first := d.Number, b.open == 0
	b.open++
	a.stream.leader.Groups.Fetch(a.stream.group, d.Seq, func(m *msgstore.Msg, err error) {
		if a.dropped || !a.stream.current() {
			return
		}
		if err == nil {
			a.addRead(b.conn, number, m)
		} else if first { // any other message gets a second try, at the head of the next batch
			b.failed = true
		}
		b.open--
		if b.open == 0 {
			a.endBatch(b)
		}
	})
}

// addRead adds the deliveries of a connection up to the one whose message has been read, as far as their messages are at hand. read is nil
// if the message is gone.
func (a *attachment) addRead(conn ident.Conn, number uint64, read *msgstore.Msg) {
	s := a.session(conn)
	if s == nil {
		return
	}
	offered := s.Offered(a.cursors[conn].sent)
	for i := 0; i < len(offered) && offered[i].Number <= number; i++ {
		d := &offered[i]
		var m msgstore.Msg
		if d.Number < number {
			var ok bool
			if m, ok = a.inMemory(d); !ok {
				return
			}
		} else if read != nil {
			m = *read
		}
		a.events = a.appendDelivery(a.events, conn, s, d, &m)
		a.cursors[conn] = cursor{sent: d.Number, waits: true}
		a.stream.markBusy()
	}
}

func (a *attachment) endBatch(b *readBatch) {
	a.reads--
	a.bytesAhead -= b.bytesAhead
	// Those that wait need not need a read any more, so all look again once there is room for many.
	if a.reads <= readsMax/2 {
		waiting := min(len(a.reading), readsMax)
		if a.reads == 0 {
			waiting = len(a.reading)
		}
		a.makeReady(a.reading[:waiting]...)
		a.reading = a.reading[waiting:]
	}

	if b.failed {
		a.unreadable = append(a.unreadable, b.conn)
		a.stream.leader.armCheck()
		return
	}
	a.makeReady(b.conn)
}

func (a *attachment) retryReads() {
	if len(a.unreadable) > 0 {
		a.makeReady(a.unreadable...)
		a.unreadable = nil
	}
}
