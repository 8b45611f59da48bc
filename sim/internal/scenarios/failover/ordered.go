package failover

import (
	"fmt"
	"math"
	"strconv"
	"time"

	"weir/sim/internal/keyed"
	"weir/sim/internal/response"
	"weir/sim/internal/sites"
)

//go:generate go tool stringer -type=readStyle -output=enum_string.go

// readStyle is how a client library uses an ordered consumer.
type readStyle int

const (
	// pulling keeps several pull requests open, as nats.js does.
	pulling readStyle = iota
	// fetching sends one pull request after the other, with pauses in which none is open.
	fetching
	// watching has a push consumer for the whole round.
	watching
	// getting reads a few stored messages through a push consumer, and deletes it. That is how an object is read. Most of these consumers
	// end before they are recorded.
	getting
	// listing reads the last message of each subject and a few updates through a push consumer, and deletes it. That is how keys are listed.
	// It subscribes only when it has the response, so that a strike can fall between the response and the few messages.
	listing
	// paging reads the same through a pull consumer, one message at a time.
	paging
)

// orderedReader reads the stream through ordered consumers. The stream removes nothing, so consecutive consumer sequences must have
// consecutive stream sequences, except within a list of keys. While its server stays up, the reader also sees no gap, and never waits for
// long.
type orderedReader struct {
	*client
	style readStyle

	// consumer is the name of its present consumer, or "". It was asked for at askedAt, and is known to exist once created is set.
	consumer    string
	askedAt     time.Duration
	created     bool
	inbox       string
	unsubscribe func()
	// unseen says that the leader was lost while a push consumer was being created. If the response was lost too, the reader's server has not
	// learned of the consumer, and cannot bring back its first deliveries.
	unseen bool
	// delivered and last are the consumer sequence and the stream sequence of the last message. A get ends at the stream sequence end.
	delivered, last, end uint64
	list                 keyList
	// owed is the number of messages that its pull requests have yet to bring.
	owed int
	// progressAt is the last time at which it has got a message, or has had nothing to wait for. It does nothing before nextAt.
	progressAt, nextAt time.Duration
}

const (
	// orderedBatch is the number of messages that a reader keeps requested, and objectChunks the most that a get reads.
	orderedBatch = 60
	objectChunks = 40
	// orderedHeartbeat is that of client libraries. It is far longer than answerBound, so no reader can rely on it.
	orderedHeartbeat = 5 * time.Second
)

// addOrderedReaders gives a client its readers.
func (c *client) addOrderedReaders() {
	styles := []readStyle{keyed.Pick(c.rand, pulling, pulling, fetching, paging)}
	if c.api != importedAPI { // the partner imports no deliver subject
		styles = append(styles, keyed.Pick(c.rand, getting, getting, watching, listing))
	}
	for _, style := range styles {
		if c.rand.Chance(600) {
			c.orderedReaders = append(c.orderedReaders, &orderedReader{client: c, style: style})
		}
	}
}

func (o *orderedReader) String() string {
	return fmt.Sprintf("the ordered consumer %s, which %s asked for at %v,", o.consumer, o.name, o.askedAt)
}

func (o *orderedReader) pushed() bool {
	return o.style == watching || o.style == getting || o.style == listing
}

// behind reports whether the reader is still to get a message that was acknowledged.
func (o *orderedReader) behind() bool {
	return o.consumer != "" && !o.gone() && o.last < o.newestStored.ackedSeq
}

func (o *orderedReader) act() {
	if !o.behind() {
		o.progressAt = o.Now()
	}
	o.noteLossDuringCreation()

	switch {
	case o.gone() || o.Now() < o.nextAt:
	case o.consumer == "":
		if o.loaded && o.newestStored != nil {
			o.create()
		}
	case o.ofStream.overdue(o.server, o.progressAt):
		o.startOver(unanswered, "has delivered nothing after sequence %d since %v", o.last, o.progressAt)
	case o.created && (o.style == pulling && o.owed < orderedBatch*3/4 || o.style == fetching && o.owed == 0):
		o.request(orderedBatch - o.owed)
	case o.created && o.style == paging && o.owed == 0:
		o.request(1)
	}
}

func (o *orderedReader) request(batch int) {
	body := terms{Batch: batch, Expires: time.Hour, Heartbeat: orderedHeartbeat}
	o.owed += batch
	o.conn.PublishRequest(o.api+"CONSUMER.MSG.NEXT."+o.stream+"."+o.consumer, o.inbox, []byte(body.String()))
}

func (o *orderedReader) noteLossDuringCreation() {
	if o.pushed() && !o.created && o.ofStream.servers[o.server].unservedAt >= o.askedAt {
		o.unseen = true
	}
}

// create asks for a consumer that begins after the last message, or for that of the next get or list.
func (o *orderedReader) create() {
	if o.style == getting && o.last >= o.end {
		o.end = o.newestStored.ackedSeq
		o.last = o.end - min(o.end, uint64(o.rand.Between(1, objectChunks)))
		// Some gets wait for new messages, so that they last as that of a large object does.
		o.end += uint64(o.rand.Below(objectChunks))
	}

	start := fmt.Sprintf(`"deliver_policy":"by_start_sequence","opt_start_seq":%d`, o.last+1)
	if o.lists() {
		start = `"deliver_policy":"last_per_subject"`
		o.last, o.end, o.list = 0, math.MaxUint64, keyList{acked: o.newestStored.ackedSeq}
	}

	o.orderedConsumers++
	name := fmt.Sprint("ordered", o.orderedConsumers)
	o.consumer, o.askedAt, o.progressAt = name, o.Now(), o.Now()
	o.created, o.unseen, o.delivered, o.owed = false, false, 0, 0
	o.inbox = o.conn.Inbox() + "read." + name
	o.unsubscribe = func() {}
	if !o.lists() {
		o.listen()
	}

	config := fmt.Sprintf(`"ack_policy":"none","mem_storage":true,"num_replicas":1,"inactive_threshold":%d,`, patience) + start
	if o.pushed() {
		config += fmt.Sprintf(`,"deliver_subject":%q,"flow_control":true,"idle_heartbeat":%d`, o.inbox, orderedHeartbeat)
	}
	names, fields := o.creationForm()
	body := fmt.Appendf(nil, `{"stream_name":%q,"config":{%s%s}}`, o.stream, config, fields)
	o.conn.RequestAsync(o.api+"CONSUMER.CREATE."+names, body, func(m *sites.Message) {
		switch {
		case o.consumer != name:
		case response.Status(m.Header) == 0 && m.Succeeded():
			if o.lists() && !o.created {
				o.noteLength(m)
				o.listen()
			}
			o.created, o.progressAt = true, o.Now()
		default:
			o.startOver(failed, "is refused with %q", m)
		}
	})
}

// listen subscribes to the inbox of the present consumer.
func (o *orderedReader) listen() {
	name := o.consumer
	o.unsubscribe = o.conn.Subscribe(o.inbox, "", func(m *sites.Message) {
		if o.consumer == name {
			o.receive(m)
		}
	})
}

// creationForm returns the end of the subject that creates the present consumer, and further fields of its configuration. It takes turns
// among the forms that client libraries use. Their filters match every message of the stream.
func (o *orderedReader) creationForm() (names, fields string) {
	all := "jobs." + o.stream + ".*"
	switch form := o.orderedConsumers % 4; {
	case form == 0 && !o.lists(): // last_per_subject needs a filter
		return o.stream + "." + o.consumer, ""
	case form == 1:
		return o.stream, fmt.Sprintf(`,"name":%q,"filter_subjects":[%q]`, o.consumer, all)
	case form == 2:
		return o.stream + "." + o.consumer + "." + all, fmt.Sprintf(`,"filter_subject":%q`, all)
	default:
		return o.stream, fmt.Sprintf(`,"name":%q,"filter_subjects":[%q,"unused"]`, o.consumer, all)
	}
}

func (o *orderedReader) receive(m *sites.Message) {
	d, isDelivery := response.ParseDelivery([]byte(m.Reply))
	switch {
	case !isDelivery:
		o.receiveStatus(m)
	case d.ConsumerSeq != o.delivered+1:
		o.startOver(readerGap, "makes delivery %d after %d", d.ConsumerSeq, o.delivered)
	case d.StreamSeq <= o.last:
		o.Fail("reader-order", "%v delivers sequence %d after %d, without a gap", o, d.StreamSeq, o.last)
	case d.StreamSeq > o.last+1 && !o.inList():
		o.Fail("reader-skipped", "%v delivers sequence %d after %d, without a gap", o, d.StreamSeq, o.last)
	default:
		if o.inList() {
			o.checkListed(m.Subject, d.StreamSeq)
		}
		o.delivered, o.last, o.progressAt = d.ConsumerSeq, d.StreamSeq, o.Now()
		o.owed--
		if o.style == fetching && o.owed == 0 {
			o.nextAt = o.Now() + o.millis(0, 100)
			o.progressAt = o.nextAt
		}
		if (o.style == getting || o.lists()) && o.last >= o.end {
			o.leave()
		}
	}
}

func (o *orderedReader) receiveStatus(m *sites.Message) {
	sent, _ := strconv.ParseUint(response.Field(m.Header, "Nats-Last-Consumer"), 10, 64)
	stalled := response.Field(m.Header, "Nats-Consumer-Stalled")
	switch {
	case response.Status(m.Header) != idleHeartbeat:
		o.startOver(failed, "has sent %q", m)
	case m.Reply != "":
		o.conn.Publish(m.Reply, nil) // flow control
	case sent > o.delivered:
		o.startOver(readerGap, "reports %d deliveries in a heartbeat, of which %d have come", sent, o.delivered)
	case stalled != "":
		o.conn.Publish(stalled, nil)
	}
}

// startOver gives the consumer up, as a client library does. That is a finding, unless the reader's server has not stayed up.
func (o *orderedReader) startOver(class, format string, args ...any) {
	missedTheStart := class == readerGap && o.unseen && o.delivered == 0
	if !o.excused(o.askedAt) && !o.gone() && !missedTheStart {
		o.Fail(class, "%v %s", o, fmt.Sprintf(format, args...))
	}
	o.leave()
}

// leave deletes the consumer.
func (o *orderedReader) leave() {
	o.unsubscribe()
	o.conn.RequestAsync(o.api+"CONSUMER.DELETE."+o.stream+"."+o.consumer, nil, ignore)
	o.consumer = ""
	o.nextAt = o.Now() + o.millis(0, 60)
}

// finishOrderedReaders waits until the readers have all messages, and then ends them.
func (r *round) finishOrderedReaders() {
	for _, o := range r.orderedReaders {
		r.await(patience, func() bool { return !o.behind() })
		if o.consumer != "" && !o.gone() {
			o.leave()
		}
	}
	r.orderedReaders = nil
}
