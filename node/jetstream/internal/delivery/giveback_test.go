package delivery

import (
	"testing"

	"weir/model/command"
	"weir/model/consumer"
	"weir/model/jsapi"
)

// expectTakenBack gives back a delivery that was sent, and checks whether that makes a message due.
func (w *fakeWorld) expectTakenBack(t *testing.T, m sent, want bool) {
	t.Helper()
	ack, _ := jsapi.ParseAckReply(m.reply)
	w.dispatcher.TakeBack(w.now, GivenBack{
		Group: testGroup, Consumer: 1, Token: m.giveBackToken, Inbox: []byte(m.to),
		Delivery: consumer.Delivery{StreamSeq: ack.StreamSeq, ConsumerSeq: ack.ConsumerSeq, Deliveries: ack.Delivered},
	})
	w.commit()
	if got := w.Consumer(testGroup, 1).NumQueued() > 0; got != want {
		t.Fatalf("%s is taken back: %t, want %t", m.reply, got, want)
	}
}

// Both deliveries leave after the reset, and have the same ack subject.
func TestGiveBackOfADeliveryThatWaitedForTheDiskDuringAReset(t *testing.T) {
	w := oneAttempt(1, nil)
	w.cold = true
	w.pullNow("1")
	w.entry = append(w.entry, command.Command{Kind: command.Reset, Consumer: 1})
	w.commit()
	w.dispatcher.ResetEnded(testGroup, 1)
	w.cold = false
	w.finishRead(0)
	w.pullNow("1")

	w.expectTakenBack(t, w.sent[0], false)
	w.expectTakenBack(t, w.sent[1], true)
}

func TestGiveBackAfterAMirrorHasStartedOver(t *testing.T) {
	w := oneAttempt(1, nil)
	w.pullNow("1")
	w.stream.messages = nil
	w.Consumer(testGroup, 1).Restart(w.batch(), 1)
	w.publish(fakeMessage{subject: "a.b", size: 3})
	w.pullNow("1")

	w.expectTakenBack(t, w.sent[0], false)
	w.expectTakenBack(t, w.sent[1], true)
}

func TestReleaseFromBeforeAResetUndoesNoLaterDelivery(t *testing.T) {
	for _, reset := range []bool{false, true} {
		w := oneAttempt(1, nil)
		w.cold = true
		w.proposeFor("leaving", "1")
		w.commit()
		if reset {
			w.entry = append(w.entry, command.Command{Kind: command.Reset, Consumer: 1})
			w.commit()
			w.pullNow("1")
		}
		w.listen("leaving", 0)
		w.cold = false
		w.finishReads(func(int) int { return 0 })
		w.commit()

		w.pullNow("1")
		if len(w.sent) != 1 {
			t.Errorf("reset %t: the message is sent %d times, want once", reset, len(w.sent))
		}
	}
}

func TestDeliveryFromBeforeAResetGoesToNoOtherRequest(t *testing.T) {
	w := oneAttempt(1, nil)
	w.cold = true
	w.proposeFor("leaving", "1")
	w.commit()
	w.entry = append(w.entry, command.Command{Kind: command.Reset, Consumer: 1})
	w.commit()
	w.pullNow("10")

	w.listen("leaving", 0)
	w.cold = false
	w.finishReads(func(int) int { return 0 })
	w.commit()
	if len(w.sent) != 1 {
		t.Errorf("the message is sent %d times, want once", len(w.sent))
	}
}
