package broker

import (
	"bytes"
	"slices"
	"strings"

	"weir/model/subject"
	"weir/node/broker/subs"
	"weir/node/internal/limits"
	"weir/node/internal/step"
)

// inboxPrefix is the default prefix of clients' reply subjects. Other subscriptions miss messages during a reconnect, as usual in NATS.
const inboxPrefix = "_INBOX."

// MailboxMessagesMax and MailboxBytesMax bound a mailbox. Further messages are dropped.
const (
	MailboxMessagesMax = 10_000
	MailboxBytesMax    = 64 << 20
)

// mailboxInboxesMax bounds the inboxes of a mailbox. The limits of a connection do not, because a departing client can go on subscribing.
const mailboxInboxesMax = 1 << 20

// mailbox holds replies for clients that are moving to another server during a shutdown.
//
// A stopping server half-closes its connections and still executes the requests that were already sent. Their replies have no subscriber
// until the client reconnects elsewhere, so this server keeps the inbox subscriptions and forwards the replies once another server has the
// same subscription. A reply may arrive twice, which clients ignore. A consumer delivery is forwarded only if it came before that.
//
// The server waits only about a second for a client. The deliveries of a slower worker come again after their ack wait, and a Fetch of
// nats.go that has lost its request or a message ends with "no heartbeat received". That is most likely over WebSocket, or if the inbox
// lacks inboxPrefix.
type mailbox struct {
	step    *step.Context
	inboxes []*inbox
	kept    map[inboxKey]bool
	held    []heldMessage
	bytes   int
	// changed is set if remote interest has changed since the last forward. forwarding keeps a forwarded message from being captured again.
	changed, forwarding bool
}

// inboxKey identifies an inbox, however many subscriptions it had.
type inboxKey struct {
	table   *subs.Table
	pattern string
}

// inbox is a subscription that a client had.
type inbox struct {
	mailbox *mailbox
	table   *subs.Table
	sub     *subs.Sub
	// arrived says that another server has a subscription to the same pattern, or that it is no longer awaited.
	arrived bool
	since   int64 // monotonic time at which its client left
}

// heldMessage is a message that waits for its client to reconnect.
type heldMessage struct {
	inbox   *inbox
	table   *subs.Table
	to      []byte
	message subs.Message
}

// matchesOtherClients reports whether an inbox is one such as "_INBOX.>", which has a wildcard where clients put their own token.
func matchesOtherClients(pattern string) bool {
	token, _, _ := strings.Cut(strings.TrimPrefix(pattern, inboxPrefix), ".")
	return subject.HasWildcard(token)
}

// keep takes over a departing client's subscription if it is an inbox.
func (m *mailbox) keep(table *subs.Table, pattern string, now int64) {
	key := inboxKey{table, pattern}
	if !strings.HasPrefix(pattern, inboxPrefix) || m.kept[key] {
		return
	}
	if len(m.inboxes) >= mailboxInboxesMax {
		m.step.Reached(limits.ShutdownReplies)
		return
	}
	if m.kept == nil {
		m.kept = map[inboxKey]bool{}
	}
	m.kept[key] = true
	box := &inbox{mailbox: m, table: table, since: now}
	box.sub = &subs.Sub{Receiver: box, Pattern: pattern}
	table.Subscribe(box.sub)
	m.inboxes = append(m.inboxes, box)
}

// expire gives up the inboxes whose clients left before a monotonic time, with their messages.
func (m *mailbox) expire(before int64) {
	n := 0
	for ; n < len(m.inboxes) && m.inboxes[n].since < before; n++ {
		i := m.inboxes[n]
		i.table.Unsubscribe(i.sub)
		delete(m.kept, inboxKey{i.table, i.sub.Pattern})
	}
	if n == 0 {
		return
	}
	m.inboxes = m.inboxes[n:]
	m.held = slices.DeleteFunc(m.held, func(l heldMessage) bool { return l.inbox.since < before })
	m.bytes = 0
	for i := range m.held {
		m.bytes += m.held[i].bytes()
	}
}

// Deliver implements subs.Receiver.
func (i *inbox) Deliver(_ *subs.Sub, msg *subs.Message) bool {
	m := i.mailbox
	if m.forwarding {
		return false
	}
	to := msg.To
	showsStoredSubject := !bytes.Equal(to, msg.Subject)
	if showsStoredSubject && matchesOtherClients(i.sub.Pattern) {
		return false // this is a delivery, and the worker that it is for would get it twice
	}
	l := heldMessage{i, i.table, to, subs.Message{Subject: msg.Subject, Reply: msg.Reply, Header: msg.Header, Payload: msg.Payload}}
	l.message.FromLeafNode = msg.FromLeafNode
	if i.elsewhere(to) {
		return len(msg.Reply) == 0 && m.send(&l)
	}
	if len(m.held) >= MailboxMessagesMax || m.bytes+l.bytes() > MailboxBytesMax {
		m.step.Reached(limits.ShutdownReplies)
		return false
	}
	l.to, l.message = bytes.Clone(to), copied(msg)
	m.held = append(m.held, l)
	m.bytes += l.bytes()
	return true
}

func (l *heldMessage) bytes() int {
	return len(l.to) + len(l.message.Subject) + len(l.message.Reply) + len(l.message.Header) + len(l.message.Payload)
}

// send sends a message on to other servers.
func (m *mailbox) send(l *heldMessage) bool {
	m.forwarding = true
	taken := l.table.Route(l.to, &l.message)
	m.forwarding = false
	return taken > 0
}

func copied(m *subs.Message) subs.Message {
	return subs.Message{
		Subject: bytes.Clone(m.Subject), Reply: bytes.Clone(m.Reply), Header: bytes.Clone(m.Header), Payload: bytes.Clone(m.Payload),
		FromLeafNode: m.FromLeafNode,
	}
}

// elsewhere reports whether a message to a subject of the inbox would reach the client at another server. A client subscribes to the same
// pattern again, so a wider one, such as ">", belongs to someone else. A subject with many subscriptions is too costly to forward.
func (i *inbox) elsewhere(to []byte) bool {
	return i.table.Narrow(to) && i.table.Match(to).SubscribedElsewhere(i.sub.Pattern)
}

// interestChanged reports that another server's subscriptions have changed.
func (m *mailbox) interestChanged() { m.changed = len(m.inboxes) > 0 }

// forward sends the held messages that now have remote interest. It reports whether interest had changed since the last call.
func (m *mailbox) forward() bool {
	if !m.changed {
		return false
	}
	m.changed = false
	left := m.held[:0]
	m.bytes = 0
	for _, l := range m.held {
		if l.inbox.elsewhere(l.to) {
			m.send(&l)
			continue
		}
		left = append(left, l)
		m.bytes += l.bytes()
	}
	clear(m.held[len(left):])
	m.held = left
	for _, i := range m.inboxes {
		i.arrived = i.arrived || i.elsewhere([]byte(example(i.sub.Pattern)))
	}
	return true
}

// stopAwaiting makes allArrived disregard the present inboxes. Their messages are still forwarded.
func (m *mailbox) stopAwaiting() {
	for _, i := range m.inboxes {
		i.arrived = true
	}
}

// allArrived reports whether all clients have arrived at other servers.
func (m *mailbox) allArrived() bool {
	return !slices.ContainsFunc(m.inboxes, func(i *inbox) bool { return !i.arrived })
}

// example is a subject that matches a pattern.
func example(pattern string) string {
	tokens := strings.Split(pattern, ".")
	for i, token := range tokens {
		if token == "*" || token == ">" {
			tokens[i] = "0"
		}
	}
	return strings.Join(tokens, ".")
}
