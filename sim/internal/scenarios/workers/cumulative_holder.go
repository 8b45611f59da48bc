package workers

import (
	"fmt"
	"time"

	"weir/linearizability/consumers"
	"weir/linearizability/history"
	"weir/sim/internal/keyed"
)

// holder is a reader in CumulativeRow that answers nothing while servers fail, like an archiver that is gathering a batch. Its ack wait
// outlasts the run, so only its own NAKs can use up the attempts of a message.
type holder struct {
	*reader
	// replies has the reply subject of the latest delivery of each message.
	replies map[uint64]string
	// refused says that it has sent a NAK for its first message, which has not come again yet.
	refused bool
}

// addHolder adds a holder of the last few messages, and of all later ones.
func (r *replay) addHolder() *holder {
	const ackWait = 24 * time.Hour
	h := &holder{reader: r.newReader("held", "all"), replies: map[uint64]string{}}
	h.holder, h.first = h, replayMessages-2
	h.seen.MaxDeliver, h.seen.AckWaits = keyed.Pick(r.rand, 2, 2, 3), []int64{int64(ackWait)}

	const format = `,"deliver_policy":"by_start_sequence","opt_start_seq":%d,"ack_wait":%d,"max_deliver":%d`
	r.startReader(h.reader, r.rand.Chance(500), fmt.Sprintf(format, h.first, ackWait, h.seen.MaxDeliver))
	return h
}

// take notes a delivery, and reports whether the holder has asked for it with a NAK.
func (h *holder) take(seq uint64, reply string) (refused bool) {
	h.replies[seq] = reply
	if seq != h.first {
		return false
	}
	refused, h.refused = h.refused, false
	return refused
}

// useUpAttempts refuses the first message until it no longer comes, and then acknowledges all messages. The rules of consumers say
// whether the message has come too often, and whether the ack floor has passed it too soon.
func (h *holder) useUpAttempts() {
	// The repeats must be over, or one of them could pass for the answer to a NAK.
	h.await(replayPatience, func() bool { return h.Hub.Up() == h.Hub.Machines() && !h.disconnected() && h.missing() == 0 })
	h.await(3*time.Second, func() bool { return false })

	for naks := 0; naks < h.seen.MaxDeliver && !h.refused && h.received[h.first]; naks++ {
		h.refused = true
		h.respond(h.first, h.replies[h.first], "-NAK")
		h.await(3*time.Second, func() bool { return !h.refused })
		h.noteInfo()
	}

	// An ack at the very time of the last info would explain its ack floor.
	h.await(time.Millisecond, func() bool { return false })
	h.holder = nil
	if last := uint64(h.stored); h.received[last] {
		h.respond(last, h.replies[last], "+ACK")
	}
}

// noteInfo adds the state of the consumer to its history.
func (h *holder) noteInfo() {
	var info answer
	asked := h.Now()
	h.api("CONSUMER.INFO."+h.stream+"."+h.name, "", &info)

	state := history.ConsumerState{
		ConsumerSeq: info.Delivered.Consumer, DeliveredSeq: info.Delivered.Stream,
		FloorConsumerSeq: info.AckFloor.Consumer, AckPending: info.AckPending,
	}
	h.seen.Infos = append(h.seen.Infos, consumers.Info{Call: int64(asked), Return: int64(h.Now()), Floor: info.AckFloor.Stream, ConsumerState: state})
}
