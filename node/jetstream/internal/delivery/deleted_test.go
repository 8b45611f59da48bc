package delivery

import (
	"strings"
	"testing"

	"weir/model/command"
	"weir/model/jsapi"
)

// An entry is applied as a whole before its effects are handled. So a consumer can have lost its state while it is still served.

func (w *fakeWorld) proposeDeletion() {
	w.entry = append(w.entry, command.DeleteConsumerArgs{ID: 1}.Command())
}

func TestDeletionSharesTheEntryOfADeliver(t *testing.T) {
	t.Run("the reader has moved", func(t *testing.T) {
		w := newRoutedWorld(t, pushAll())
		w.read(serverB, 1)
		w.store()
		w.dispatcher.Flush(w.now)
		w.proposeDeletion()
		w.expect("3/1")
	})
	t.Run("an earlier leader has released the message", func(t *testing.T) {
		w := releasedByEarlierLeader()
		w.dispatcher.Pull(w.now, PullRequest{Group: testGroup, Consumer: 1, Reply: "in", Body: []byte("1")})
		w.dispatcher.Flush(w.now)
		w.proposeDeletion()
		w.expectSent(t, "1/1")
	})
	t.Run("a reader without acks has gone", func(t *testing.T) {
		w := unackedWorld(jsapi.ConsumerConfig{DeliverSubject: "in"})
		w.publishMany(1)
		w.dispatcher.Flush(w.now)
		w.listen("in", 0)
		w.proposeDeletion()
		w.decideEntry()
		w.dispatcher.Flush(w.now)
		if len(w.entry) > 0 {
			t.Errorf("proposed %v for a deleted consumer", w.entry)
		}
	})
}

func TestHeldRequestLearnsOfADeletionWhoseEffectIsOutstanding(t *testing.T) {
	w := unackedWorld(jsapi.ConsumerConfig{})
	w.replicated = true
	w.fetchFour()
	w.deleteConsumer(w.batch(), w.states[0])
	w.dispatcher.Audit()

	w.confirm()
	w.dispatcher.Flush(w.now)
	w.handOn()
	if len(w.sent) != 1 || !strings.Contains(w.sent[0].header, jsapi.StatusConsumerDeleted) {
		t.Errorf("sent:%s\nwant only the status of a deleted consumer", w.history())
	}
}
