package mqtt

import "weir/model/mqtt/internal/queue"

// Composer builds the records of an archive from the state of another system. It checks nothing, as the restore does. The zero value is empty.
type Composer struct {
	capture  Capture
	sessions []ComposedSession
}

// ComposedSession is a session of a Composer. It has no connection and never expires.
type ComposedSession struct {
	session  *Session
	messages *queue.Packed
}

// AddMessage declares a stored message, to which queues and topics may then refer.
func (c *Composer) AddMessage(seq uint64) {
	c.capture.messages = append(c.capture.messages, capturedMessage{seq: seq})
}

// Retain makes a message the retained one of its subject.
func (c *Composer) Retain(subject string, seq uint64, qos uint8) {
	c.capture.addRetained(nil, subject, seq, qos)
}

// AddSession adds a session without max_queued.
func (c *Composer) AddSession(clientID string) ComposedSession {
	s := &Session{sessionState: sessionState{expiry: NeverExpires, unreleased: map[uint16]receipt{}}}
	s.mailbox = mailbox{owner: s, id: clientID, queueMax: NoMaxQueued}
	composed := ComposedSession{session: s, messages: new(queue.Packed)}
	c.sessions = append(c.sessions, composed)
	return composed
}

// Subscribe adds a subscription that is not shared.
func (c ComposedSession) Subscribe(pattern string, qos uint8) {
	c.session.subscriptions = append(c.session.subscriptions, &Subscription{Filter: Filter{Pattern: pattern}, Options: Options{QoS: qos}})
}

// Queue adds a message to the end of the queue.
func (c ComposedSession) Queue(seq uint64, qos uint8) {
	c.messages.Push(Queued{Seq: seq, QoS: qos}, c.messages.Len()%messagesPerRecord == 0)
}

// AwaitRelease records a publish at QoS 2 whose PUBREL has not come. checksum is as in Op.
func (c ComposedSession) AwaitRelease(packetID uint16, checksum uint32) {
	c.session.unreleased[packetID] = receipt{checksum: checksum}
}

// AwaitComplete records a delivery at QoS 2 whose PUBCOMP has not come. Its PUBREL follows those of earlier calls.
func (c ComposedSession) AwaitComplete(packetID uint16) { c.session.window.AddReceived(packetID) }

// Archive returns the records, as Capture.Archive does.
func (c *Composer) Archive() []byte {
	capture := c.capture
	var record []byte
	for _, s := range c.sessions {
		record = capture.addSession(record, s.session)
		capture.addQueue(&s.session.mailbox, s.messages.Cursor, 0, messagesPerRecord)
	}
	return capture.Archive()
}
