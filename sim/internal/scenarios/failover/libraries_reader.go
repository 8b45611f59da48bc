package failover

import (
	"encoding/json"
	"fmt"
	"slices"

	"weir/model/jsapi"
	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
	"weir/sim/internal/sites"
)

// libraryCall is a function of a client library that reads a bucket.
type libraryCall string

const (
	// natsJSKeys subscribes after the consumer's info. It stops at a pending count of 0 or at a heartbeat, but keeps the rest of that read.
	natsJSKeys libraryCall = "natsjs-keys"
	// natsJSWatch subscribes after the creation, and ignores heartbeats.
	natsJSWatch libraryCall = "natsjs-watch"
	// javaKeys subscribes first, and takes as many messages as the consumer's info shows delivered and pending. It checks no sequences. The
	// real library also stops after two silent seconds, which an election can exceed.
	javaKeys libraryCall = "java-keys"
)

// libraryReader is one such call.
type libraryReader struct {
	*libraries
	call        libraryCall
	name        string
	unsubscribe func()
	created     bool
	stopped     bool

	// arrived are the messages that it has yet to read, and count is how many Java takes.
	arrived []*sites.Message
	count   int
	// delivered and last are the consumer sequence and the stream sequence of the last message.
	delivered, last uint64
	keys            []string
}

// decodes reports whether a message is a successful response, and stores it in result.
func decodes(m *sites.Message, result any) bool {
	return m.Succeeded() && json.Unmarshal(m.Payload, result) == nil
}

func (l *libraries) open(call libraryCall) {
	r := &libraryReader{libraries: l, call: call, name: fmt.Sprint(call, len(l.readers))}
	l.readers = append(l.readers, r)

	options, filter := scenario.NatsJSReader, listedKeys+">"
	switch call {
	case natsJSKeys:
		options += `,"headers_only":true`
	case natsJSWatch:
		filter = watchedKey
	case javaKeys:
		options = scenario.JavaKeysReader
		r.subscribe()
	}

	const request = `{"stream_name":%q,"config":{"deliver_policy":"last_per_subject","filter_subject":%q,"deliver_subject":"read.%s",%s}}`
	r.ask("CREATE", fmt.Appendf(nil, request, bucketStream, filter, r.name, options), func(*jsapi.ConsumerInfo) {
		r.created = true
		if call == natsJSWatch {
			r.subscribe()
		} else {
			r.ask("INFO", nil, r.beginList)
		}
	})
}

// ask sends a request about the consumer. After an error the reader goes on waiting, which libraries.finish reports.
func (r *libraryReader) ask(verb string, body []byte, then func(*jsapi.ConsumerInfo)) {
	r.conn.RequestAsync("$JS.API.CONSUMER."+verb+"."+bucketStream+"."+r.name, body, func(m *sites.Message) {
		var info jsapi.ConsumerInfo
		if decodes(m, &info) {
			then(&info)
		}
	})
}

func (r *libraryReader) beginList(info *jsapi.ConsumerInfo) {
	switch {
	case r.call == javaKeys:
		r.count = int(info.Delivered.Consumer + info.NumPending)
	case info.NumPending == 0:
		r.stopped = true
	default:
		r.subscribe()
	}
}

func (r *libraryReader) subscribe() {
	r.unsubscribe = r.conn.Subscribe("read."+r.name, "", func(m *sites.Message) { r.arrived = append(r.arrived, m) })
}

// read takes all that has arrived, like one read of a socket.
func (r *libraryReader) read() {
	if r.stopped || r.call == javaKeys && r.count == 0 {
		return
	}
	for _, m := range r.arrived {
		r.take(m)
	}
	r.arrived = nil
	if r.stopped {
		r.unsubscribe()
	}
}

func (r *libraryReader) take(m *sites.Message) {
	d, isDelivery := response.ParseDelivery([]byte(m.Reply))
	switch {
	case r.call == javaKeys && r.stopped:
	case !isDelivery && m.Reply != "":
		r.conn.Publish(m.Reply, nil) // flow control
	case !isDelivery:
		r.stopped = r.call == natsJSKeys // a heartbeat
	case r.call != javaKeys && d.ConsumerSeq != r.delivered+1:
		r.Fail(readerGap, "%s gets delivery %d after %d", r.name, d.ConsumerSeq, r.delivered)
	case d.StreamSeq <= r.last:
		r.Fail("reader-order", "%s gets sequence %d after %d", r.name, d.StreamSeq, r.last)
	default:
		r.delivered, r.last = d.ConsumerSeq, d.StreamSeq
		r.keys = append(r.keys, m.Subject)
		isLast := r.call == natsJSKeys && d.Pending == 0 || r.call == javaKeys && len(r.keys) == r.count
		r.stopped = r.stopped || isLast
	}
}

func (r *libraryReader) distinctKeys() int {
	return len(slices.Compact(slices.Sorted(slices.Values(r.keys))))
}

// countsUpdates reports whether Java counts the puts between its creation and its info as keys, which Weir accepts with a history.
func (r *libraryReader) countsUpdates() bool {
	return r.history > 1 && r.count > keyCount && r.count <= keyCount+listsPerPhase
}

// done reports whether the reader has all that it waits for.
func (r *libraryReader) done() bool {
	if r.call == natsJSWatch {
		return r.last >= r.revision
	}
	// If such an update is overwritten before it is sent, the library ends at its timeout, with all keys.
	return r.stopped || r.countsUpdates() && r.distinctKeys() == keyCount
}

// checkList checks a list that has ended.
func (r *libraryReader) checkList() {
	if r.distinctKeys() < keyCount {
		r.Fail("list-cut", "%s ends with %d of %d keys: %v", r.name, r.distinctKeys(), keyCount, r.keys)
	}
	if len(r.keys) > keyCount && !r.countsUpdates() {
		r.Fail("list-inexact", "%s repeats keys: %v", r.name, r.keys)
	}
}
