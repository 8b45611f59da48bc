package integration

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"weir/model/header"
	"weir/model/jsapi"
	"weir/node/event"
)

// This file runs the rows of the table in option_syncs_test.go.

// optionBacklog is the number of messages that a row moves, unless it says otherwise.
const optionBacklog = 1000

// optionRow is a backlog that is published, read or copied under some options.
type optionRow struct {
	// stream, consumer and pull are JSON fields that are added to these requests. copy holds those of a second stream, which copies S.
	stream, consumer, pull, copy string
	// headers are the header lines of each publish, separated by "|". In them and in reply, {n} is the number of the message, and {n-1}
	// that of the one before.
	headers, reply string

	// messages, size and subjects describe the backlog. By default each message has no payload, and a subject of its own.
	messages, size, subjects int
	// workers is the number of clients, 2 by default, each of which pulls again when its request has ended. The first plain of them
	// leave max_bytes out.
	workers, plain int
	// live has the messages published while the workers wait. refuse has each message refused once with a NAK.
	live, refuse bool
	// scoped turns on the long form of ack subjects, and cold has the messages read from the disk. Such rows run on a single server.
	scoped, cold bool

	// most bounds the syncs in a row. why has to explain a bound of more than one sync for ten messages.
	most int
	why  string
}

func (row optionRow) count() int { return cmp.Or(row.messages, optionBacklog) }

func (row optionRow) String() string {
	parts := []string{row.stream, row.consumer, row.pull, row.copy, row.headers}
	parts = slices.DeleteFunc(parts, func(part string) bool { return part == "" })
	if row.workers > 0 {
		parts = append(parts, fmt.Sprint(row.workers, " workers"))
	}
	return strings.ReplaceAll(cmp.Or(strings.Join(parts, ","), "defaults"), `"`, "")
}

// mergeFields returns a JSON object with further fields, which replace those of the same names.
func mergeFields(t *testing.T, object, fields string) string {
	merged := map[string]json.RawMessage{}
	for _, text := range []string{object, "{" + fields + "}"} {
		if err := json.Unmarshal([]byte(text), &merged); err != nil {
			t.Fatalf("%s: %v", text, err)
		}
	}
	text, _ := json.Marshal(merged)
	return string(text)
}

// write passes protocol text to the server in one step.
func (c *caller) write(text []byte) {
	ops, _, err := c.rig.parsers[c.id].Feed(text, nil)
	if err != nil {
		c.l.t.Fatal(err)
	}
	c.rig.node.Step(event.Input{Kind: event.Ops, Conn: c.id, Ops: ops})
}

// neighbour returns another client of the same server.
func (c *caller) neighbour() *caller { return c.l.caller(slices.Index(c.l.rigs, c.rig)) }

// inboxMessage is a message that a caller has received.
type inboxMessage struct{ subject, reply, header, payload string }

// takeMessages returns and forgets what has been received.
func (c *caller) takeMessages() (messages []inboxMessage) {
	for text := c.rig.read(c.id); text != ""; {
		var line string
		line, text, _ = strings.Cut(text, "\r\n")
		fields := strings.Fields(line)
		if !strings.HasSuffix(fields[0], "MSG") {
			continue
		}
		popNumber := func() int {
			n, _ := strconv.Atoi(fields[len(fields)-1])
			fields = fields[:len(fields)-1]
			return n
		}

		total, block := popNumber(), 0
		if fields[0] == "HMSG" {
			block = popNumber()
		}
		messages = append(messages, inboxMessage{fields[1], strings.Join(fields[3:], ""), text[:block], text[block:total]})
		text = text[total+2:]
	}
	return messages
}

// send publishes the backlog in writes of 50 messages, and waits for nothing.
func (row optionRow) send(c *caller) {
	payload := strings.Repeat("x", row.size)
	var text []byte
	for n := 1; n <= row.count(); n++ {
		fill := func(s string) string {
			return strings.ReplaceAll(strings.ReplaceAll(s, "{n}", strconv.Itoa(n)), "{n-1}", strconv.Itoa(n-1))
		}
		to, reply := n%cmp.Or(row.subjects, row.count()), fill(cmp.Or(row.reply, c.inbox))
		block := ""
		if row.headers != "" {
			block = "NATS/1.0\r\n" + strings.ReplaceAll(fill(row.headers), "|", "\r\n") + "\r\n\r\n"
		}
		block = strings.Replace(block, header.ExpectedLastMsgID+": 0\r\n", "", 1) // the first message follows none
		text = fmt.Appendf(text, "HPUB s.%d %s %d %d\r\n%s%s\r\n", to, reply, len(block), len(block)+len(payload), block, payload)
		if n%50 == 0 || n == row.count() {
			c.write(text)
			text = nil
		}
	}
}

// publish stores the backlog. The request for the stream's state waits for the client's own publishes.
func (row optionRow) publish(c *caller) price {
	row.send(c)
	return c.ask("$JS.API.STREAM.INFO.S", "", fmt.Sprintf(`"last_seq":%d,`, row.count()))
}

// replicate has another stream copy the backlog, and counts until that stream republishes the last message.
func (row optionRow) replicate(c *caller) price {
	row.publish(c)
	config := fmt.Sprintf(`{"name":"T","num_replicas":%d,"republish":{"src":"s.0","dest":%q},%s}`, len(c.l.rigs), c.inbox, row.copy)
	c.ask("$JS.API.STREAM.CREATE.T", config, `"did_create":true`)
	return c.await(fmt.Sprint("Nats-Sequence: ", row.count()))
}

// optionWorker acknowledges each message, and checks that the server keeps to the limits of its request.
type optionWorker struct {
	*caller
	request jsapi.PullRequest
	// messages and bytes count what the present request has got, and total what all have.
	messages, bytes, total int
}

func (w *optionWorker) appendPull(text []byte) []byte {
	w.messages, w.bytes = 0, 0
	body := jsapi.AppendJSON(nil, w.request)
	return fmt.Appendf(text, "PUB %s %s %d\r\n%s\r\n", nextC, w.inbox, len(body), body)
}

// ends accounts for a message or a status, and reports whether the request is over.
func (w *optionWorker) ends(m inboxMessage) bool {
	r := &w.request
	if m.reply == "" {
		rest := fmt.Sprintf("Messages: %d\r\nNats-Pending-Bytes: %d\r\n", r.Batch-w.messages, r.MaxBytes-w.bytes)
		if strings.Contains(m.header, " 409 ") && !strings.Contains(m.header, rest) || strings.Contains(m.header, " 400 ") {
			w.l.t.Fatalf("after %d messages of %d bytes, the status is %q", w.messages, w.bytes, m.header)
		}
		return true
	}

	w.messages++
	w.bytes += len(m.subject) + len(m.reply) + len(m.header) + len(m.payload)
	if pin := header.Get([]byte(m.header), header.PinID); len(pin) > 0 {
		r.ID = string(pin)
		w.bytes -= len(m.header) // the pin does not count
	}
	if w.messages > r.Batch || r.MaxBytes > 0 && w.bytes > r.MaxBytes {
		w.l.t.Fatalf("the request %+v gets %d messages of %d bytes", *r, w.messages, w.bytes)
	}
	return w.bytes == r.MaxBytes || r.MaxBytes == 0 && w.messages == r.Batch
}

// work handles what has arrived, and adds the messages that are done to a set.
func (w *optionWorker) work(row optionRow, done map[uint64]bool) {
	var text []byte
	for _, m := range w.takeMessages() {
		ack, isDelivery := jsapi.ParseAckReply(m.reply)
		switch {
		case isDelivery && row.refuse && ack.Delivered == 1:
			text = fmt.Appendf(text, "PUB %s 4\r\n-NAK\r\n", m.reply)
		case isDelivery:
			if done[ack.StreamSeq] {
				w.l.t.Fatalf("message %d comes twice", ack.StreamSeq)
			}
			done[ack.StreamSeq] = true
			w.total++
			text = fmt.Appendf(text, "PUB %s 4\r\n+ACK\r\n", m.reply)
		}
		if !row.pushes() && w.ends(m) {
			text = w.appendPull(text)
		}
	}
	if len(text) > 0 {
		w.write(text)
	}
}

func (row optionRow) pushes() bool { return strings.Contains(row.consumer, "deliver_subject") }

// read has workers take the backlog.
func (row optionRow) read(c *caller) price {
	p, _ := row.readBy(c)
	return p
}

func (row optionRow) readBy(c *caller) (price, []*optionWorker) {
	t := c.l.t
	// A stream with interest retention stores nothing before it has a consumer.
	storesFirst := !row.live && !strings.Contains(row.stream, "interest")
	if storesFirst {
		row.publish(c)
	}
	if row.scoped || row.cold {
		c.rig.config.JetStream.ScopedReplies = row.scoped
		c.rig.restart()
		c.l.run(10)
		c = c.neighbour()
	}
	config := mergeFields(t, `{"name":"C","durable_name":"C","ack_policy":"explicit"}`, row.consumer)
	c.ask(createC, `{"stream_name":"S","config":`+config+`}`, `"created"`)
	if !storesFirst && !row.live {
		row.publish(c)
	}

	request, refusal := jsapi.ParsePullRequest([]byte(mergeFields(t, `{"batch":250}`, row.pull)))
	if refusal != "" {
		t.Fatal(refusal)
	}
	workers := make([]*optionWorker, cmp.Or(row.workers, 2))
	for i := range workers {
		workers[i] = &optionWorker{caller: c.neighbour(), request: request}
		if i < row.plain {
			workers[i].request.MaxBytes = 0
		}
	}
	for i, w := range workers {
		switch {
		case !row.pushes():
			w.write(w.appendPull(nil))
		case strings.Contains(row.consumer, "deliver_group"):
			w.write([]byte("SUB push q 2\r\n"))
		case i == 0:
			w.write([]byte("SUB push 2\r\n"))
		}
	}
	if row.live {
		row.send(c)
	}

	done := map[uint64]bool{}
	return c.l.await(func() bool {
		for _, w := range workers {
			w.work(row, done)
		}
		return len(done) == row.count()
	}), workers
}
