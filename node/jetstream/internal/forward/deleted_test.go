package forward

import (
	"testing"

	"weir/node/broker/bridge"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// deleteAfterFailover deletes a group whose publish 1 has been repeated as publish 2.
func deleteAfterFailover(r *Relay, id ident.Group) {
	o := &r.queue(id).sent
	o.superseded, o.endedPulls, o.newest = 1, 1, 2
	r.Forget(id)
}

func TestLateReturnForADeletedStreamIsAnsweredOnlyIfItWasNotRepeated(t *testing.T) {
	const deleted = 99
	x := start()
	deleteAfterFailover(x.fw.Relay, deleted)
	for i, reply := range []string{"repeated", "owed"} {
		at := x.fw.Relay.encode(&address{kind: kindPublish, group: deleted, number: uint64(i + 1), reply: []byte(reply)})
		back := &peerwire.Frame{Kind: peerwire.NotLeader, ReturnedKind: uint64(peerwire.Publish), Group: deleted, Account: []byte("A"), Reply: at}
		if err := x.fw.HandleReturned(x.peer, back); err != nil {
			t.Fatal(err)
		}
	}
	x.Clients.Expect(t, "owed 503")
}

func TestLateResponsesForDeletedStreamsAroundTheirBound(t *testing.T) {
	r := newKeeper().relay
	passes := func(id ident.Group, number uint64) bool {
		return r.Responded(&address{kind: kindPublish, group: id, number: number}, 0, &bridge.Message{}, false)
	}

	for id := ident.Group(1); id <= deletedGroupsMax; id++ {
		deleteAfterFailover(r, id)
	}
	r.queue(deletedGroupsMax + 2)
	r.Forget(deletedGroupsMax + 2) // it has had no failover, and takes no room
	if passes(1, 1) || !passes(1, 2) {
		t.Error("the client does not get exactly the response to the repeat")
	}

	r.queue(2)
	if r.handledBeforeDeletion(&address{kind: kindPublish, group: 2, number: 1}) {
		t.Error("a new stream with the ID of a deleted one loses its messages")
	}

	deleteAfterFailover(r, deletedGroupsMax+1)
	if len(r.deleted) != deletedGroupsMax || !passes(1, 1) || passes(deletedGroupsMax+1, 1) {
		t.Errorf("%d groups are remembered, and they are not the newest", len(r.deleted))
	}
}
