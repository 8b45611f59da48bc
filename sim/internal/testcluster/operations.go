package testcluster

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"
	"time"

	"weir/transport/wire"
)

// request is a line of the timeline that waits for its answer.
type request struct {
	note *note
	kind requestKind
}

// replyKey identifies a request. It names the dialer and not the connection, because an answer may come after a reconnect.
type replyKey struct {
	client  uint64
	subject string
}

// lateAnswer is the wait from which the timeline says when an answer came. Other clients may have acted meanwhile.
const lateAnswer = 100 * time.Millisecond

// noteOps adds the operations of a NATS client to the timeline, as they reach its server.
func (c *Cluster) noteOps(l *conn, ops []wire.Op) {
	for i := range ops {
		switch op := &ops[i]; {
		case op.Kind == wire.KindPub:
			c.noteBarred(string(op.Subject))
			c.notePublish(l, natsMessage{subject: string(op.Subject), reply: string(op.Reply), header: op.Header, payload: op.Payload})
		case op.Kind == wire.KindSub && !bytes.HasPrefix(op.Subject, []byte("_INBOX")):
			c.noteWanted(l, string(op.Subject))
			c.add(&c.timeline, &note{client: l.label, text: "subscribe to " + string(op.Subject)})
		}
	}
}

func (c *Cluster) notePublish(l *conn, m natsMessage) {
	words, kind := wording{c.secrets}.requestWords(m)
	if words == "" {
		return
	}
	n := &note{client: l.label, text: words}
	if c.options.Processes {
		n.operation = operationOf(m)
		c.recording.learnFromWrite(m)
	}
	if kind == otherRequest || kind == keyWrite {
		n.content = contentOf(m)
	}
	if m.reply != "" {
		if len(c.requests) == UnansweredMax {
			c.note("%d requests have no answer; if one still comes, it gets a line of its own", UnansweredMax)
			for _, r := range c.requests { // order-free: counts
				c.timeline.writes.abandon(r.note.content)
			}
			clear(c.requests)
		}
		n.answer, n.relevance = noAnswer, unusual
		c.requests[replyKey{l.client, m.reply}] = request{n, kind}
		c.timeline.writes.expect(n.content)
	}
	c.add(&c.timeline, n)
}

// noteOutput adds the answers, deliveries and errors in a server's output to the timeline, as they reach the client.
func (c *Cluster) noteOutput(l *conn, data []byte) {
	if l.device != nil {
		l.device.noteOutput(data)
		return
	}
	for size := 0; len(data) > 0; data = data[size:] {
		size = firstOpLen(data)
		if text, isError := bytes.CutPrefix(data[:size], []byte("-ERR ")); isError {
			c.add(&c.timeline, &note{client: l.label, text: "receive the error " + string(bytes.TrimSpace(text)), relevance: likelyCause})
		} else if m, ok := parseMessage(data[:size]); ok {
			c.noteReceived(l, m)
		}
	}
}

// parseMessage reads one operation of a server, and reports whether it is a message.
func parseMessage(op []byte) (m natsMessage, ok bool) {
	line, body, _ := bytes.Cut(op, []byte("\r\n"))
	fields := strings.Fields(string(line)) // the verb, the subject, the subscription, perhaps a reply subject, and sizes
	if len(fields) < 4 || fields[0] != "MSG" && fields[0] != "HMSG" {
		return m, false
	}
	body = bytes.TrimSuffix(body, []byte("\r\n"))
	sizes, headerBytes := 1, 0
	if fields[0] == "HMSG" {
		sizes = 2
		headerBytes, _ = strconv.Atoi(fields[len(fields)-2]) // a server has written it
		headerBytes = min(headerBytes, len(body))
	}
	m = natsMessage{subject: fields[1], header: body[:headerBytes], payload: body[headerBytes:]}
	if len(fields) > 3+sizes {
		m.reply = fields[3]
	}
	return m, true
}

func (c *Cluster) noteReceived(l *conn, m natsMessage) {
	key := replyKey{l.client, m.subject}
	r, isAnswer := c.requests[key]
	if !isAnswer {
		switch words, again := (wording{c.secrets}).deliveryWords(m); {
		case again:
			c.add(&c.timeline, &note{client: l.label, text: words, relevance: unusual, redelivery: true})
		case words != "":
			c.add(&c.timeline, &note{client: l.label, text: words})
		}
		return
	}

	delete(c.requests, key)
	if c.options.Processes && r.kind == apiRequest {
		c.recording.learnFromAnswer(m.payload)
	}
	words, failed := wording{c.secrets}.answerWords(r.kind, m)
	c.noteAnswer(r.note, words, failed)
	if r.note.content != 0 {
		c.timeline.answered(r.note.content, m.payload)
	}
}

// noteAnswer completes the line of a request.
func (c *Cluster) noteAnswer(n *note, words string, failed bool) {
	now := time.Since(c.started)
	late := now-n.at >= lateAnswer
	if late {
		words += fmt.Sprintf(" (answered at %.6f)", now.Seconds())
	}
	words = c.secrets.hide(words)

	c.timeline.mu.Lock()
	defer c.timeline.mu.Unlock()
	n.answer = words
	if !failed && !late {
		n.relevance = 0
	}
}
