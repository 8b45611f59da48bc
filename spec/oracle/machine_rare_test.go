package oracle_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"weir/model/command"
	"weir/model/jsapi"
	"weir/spec/gate"
)

// sameID publishes a few messages with one id, within the duplicate window of each other and beyond it.
func (r *machineRun) sameID() {
	if r.config.Mirror != nil {
		return
	}
	subject, header := r.drawSubject(), "NATS/1.0\r\nNats-Msg-Id: again\r\n\r\n"
	for range 4 {
		ack, err := r.oracle.Publish(r.now, subject, header, "")
		r.do(command.Command{Kind: command.Publish, Subject: []byte(subject), Header: []byte(header)}, "publish again",
			text(err, "seq %d duplicate %v", ack.Seq, ack.Duplicate))
		r.flush()
		if err == nil {
			r.compare("the id is known", fmt.Sprint(r.machine.Original([]byte("NATS/1.0\r\nNats-Msg-Id: again\r\n\r\n"), nil, 0) != 0), fmt.Sprint(r.config.DuplicateWindow > 0))
		}
		r.advance(oneOf(r.t, "later", time.Second, 3*time.Second, 6*time.Second))
	}
}

// TestKeysAgreeWithOracle is TestMachineAgreesWithOracle for streams with many reused message ids and new watchers.
func TestKeysAgreeWithOracle(t *testing.T) {
	gate.Only(t, "tries many random cases")

	setFlag(t, "rapid.checks", share(10))
	rapid.Check(t, short(startKeys))
}

func startKeys(t *rapid.T) *machineRun {
	r := newMachineRun(t, &jsapi.StreamConfig{Name: "S", Subjects: []string{"S.>"}, DuplicateWindow: 5 * time.Second})
	r.often = slices.Repeat([]string{"reuse ids", "watch"}, 8)
	return r
}

// reuseIDs lets more ids expire than one publish evicts, and then uses the newest of them again.
func (r *machineRun) reuseIDs() {
	const count = 20
	r.flood(count, 3, true)
	r.advance(r.config.DuplicateWindow)
	for range 4 {
		r.publishMessage("S.a", fmt.Sprintf("NATS/1.0\r\nNats-Msg-Id: %d\r\n\r\n", count-oneOf(r.t, "age", 1, 2)), "")
	}
}

// watch creates a consumer of the last message of each subject, after a recent message was deleted.
func (r *machineRun) watch() {
	for range 4 {
		r.publishMessage(r.drawSubject(), "", "")
	}
	r.delete()
	r.addConsumer(oneOf(r.t, "name", "c1", "c2", "c3"), r.drawFilter(), jsapi.DeliverLastPerSubject)
}

// ackTogether has all consumers that got a message acknowledge it in one entry of the log.
func (r *machineRun) ackTogether() {
	if len(r.handoffs) == 0 {
		return
	}
	r.flush()
	chosen := rapid.SampledFrom(r.handoffs[max(0, len(r.handoffs)-6):]).Draw(r.t, "delivery")
	for _, d := range r.handoffs {
		if d.seq == chosen.seq {
			r.do(command.Command{Kind: command.Ack, Consumer: r.ids[d.name], StreamSeq: d.seq, ConsumerSeq: d.cseq, Deliveries: d.deliveries},
				fmt.Sprintf("%s acks %d", d.name, d.seq), fmt.Sprintf("answered %v", r.oracle.Consumer(d.name).AckDelivery(d.seq, d.cseq)))
		}
	}
	r.flush()
}

// deliverAll has every consumer deliver something, so that they wait for acknowledgements of the same messages.
func (r *machineRun) deliverAll() {
	for _, c := range r.oracle.Consumers {
		r.deliverTo(c, 2, 0)
	}
	r.flush()
}

// TestMarkerEvictsNothingWhileExpiredMessagesMakeRoom expires two messages of a full stream at once; only the first gets a marker.
func TestMarkerEvictsNothingWhileExpiredMessagesMakeRoom(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		r := newMachineRun(t, &jsapi.StreamConfig{Name: "S", Subjects: []string{"S.>"}, MaxMsgs: 3, SubjectDeleteMarkerTTL: time.Second})
		for _, m := range [][2]string{{"S.a", "never"}, {"S.b", "1"}, {"S.a", "1"}} {
			r.publishMessage(m[0], "NATS/1.0\r\nNats-TTL: "+m[1]+"\r\n\r\n", "")
		}
		r.tick()
	})
}
