package workload

import (
	"bytes"
	"encoding/json"
	"strconv"
	"strings"
	"time"

	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
)

// What an answer says about itself must be right under any fault: the stream and the consumer that it names, its type, the timestamp of its
// message, and what a status says about the pull request that it ends.

// The statuses that end a pull request for which there are no more messages.
const (
	statusNoMessages = 404
	statusTimeout    = 408
)

// checkMetadata checks the answer to a request.
func (l *Workload) checkMetadata(k *call, m *message) {
	switch n := k.needs; {
	case m.status != 0:
	case n.kind == kindPublish && n.group != 0:
		l.checkPubAck(k, m)
	case n.kind == kindDirectGet:
		l.checkDirectGet(k, m)
	case n.asksCatalog() || n.kind == kindOfCluster:
		if !bytes.HasPrefix(m.payload, []byte(`{"type":"io.`)) {
			l.wrong(classMetadata, "the answer to %s does not name its type: %.200q", k.subject, m.payload)
		}
	}
}

// checkPubAck requires an acknowledgement to name a sequence, and the stream that captures the subject.
func (l *Workload) checkPubAck(k *call, m *message) {
	var ack struct {
		Error  *response.Error `json:"error"`
		Stream string          `json:"stream"`
		Seq    uint64          `json:"seq"`
	}
	if len(m.payload) == 0 {
		return // the confirmation of a part of a batch
	}
	if json.Unmarshal(m.payload, &ack) != nil {
		l.wrong(classMetadata, "a publish on %s was answered with %.200q", k.subject, m.payload)
		return
	}

	// Another stream may have taken the subject over meanwhile.
	s := k.streamIn(l.world.Invariants.NewestCatalog())
	if ack.Error == nil && s != nil && s.Group == k.needs.group && (ack.Stream != s.Name || ack.Seq == 0) {
		l.wrong(classMetadata, "a publish on %s, which %s captures, was acknowledged with %.200q", k.subject, s.Name, m.payload)
	}
}

// checkDirectGet requires a message to come with its stream, its subject, and the sequence and timestamp with which it was stored.
func (l *Workload) checkDirectGet(k *call, m *message) {
	seq, _ := strconv.ParseUint(response.LastField(m.header, "Nats-Sequence"), 10, 64)
	stamp, _ := time.Parse(time.RFC3339Nano, response.LastField(m.header, "Nats-Time-Stamp"))
	named := response.LastField(m.header, "Nats-Stream") != "" && response.LastField(m.header, "Nats-Subject") != ""
	if !named || !l.world.Invariants.WasStored(seq, stamp.UnixNano()) {
		l.wrong(classMetadata, "%s was answered with the header %q, which describes no stored message", k.subject, m.header)
	}
}

// checkDelivery checks the reply subject of a message that any subscription has received, if a consumer has delivered it.
func (l *Workload) checkDelivery(m *message) {
	d, delivered := response.ParseDelivery(m.reply)
	if delivered && (d.Count == 0 || d.ConsumerSeq == 0 || !l.world.Invariants.WasStored(d.StreamSeq, d.Time)) {
		l.wrong(classMetadata, "a delivery on %s has the reply subject %s, which describes no stored message", m.subject, m.reply)
	}
}

// checkPulled checks a message or a status for a pull request that has had so many messages before.
func (l *Workload) checkPulled(k *call, p *scenario.Pull, got int, m *message) {
	if m.status == 0 {
		if !strings.HasPrefix(string(m.reply), "$JS.ACK."+p.Consumer+".") {
			l.wrong(classMetadata, "a pull request to %s got a message with the reply subject %q", p.Consumer, m.reply)
		}
		return
	}

	// The monotonic clock of a server may run a fifth faster than true time.
	waited := l.world.Now() - k.at
	early := waited+waited/4 < p.ExpiresNanos
	if early && (m.status == statusNoMessages || m.status == statusTimeout) {
		l.wrong(classMetadata, "a pull request to %s that waits for %d ms ended after %d ms with %q",
			p.Consumer, p.ExpiresNanos/1_000_000, waited/1_000_000, m.header)
	}

	// A request that has used up its max_bytes exactly is complete, so none of its messages is pending. And the client cannot count the
	// messages that were lost with a route.
	pending, err := strconv.Atoi(response.Field(m.header, "Nats-Pending-Messages"))
	usedUp := k.usedUpBytes && pending == 0
	if err == nil && pending != p.Batch-got && !usedUp && !l.touched(k) {
		l.wrong(classMetadata, "a pull request to %s for %d messages got %d, and then %q", p.Consumer, p.Batch, got, m.header)
	}
}
