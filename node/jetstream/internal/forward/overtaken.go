package forward

import (
	"hash/crc64"
	"time"

	"weir/node/broker/bridge"
	"weir/spec/ident"
)

// The push deliveries of a leader can wait in a stalled route while the next leader repeats them by another route. If they arrived afterwards,
// the reader would get the delivery count 1 for a message that it has had, and may have acknowledged.
//
// Dropping all deliveries of a former leader would lose those that nobody repeats, as under a max_deliver of 1. So the reader's server
// remembers the repetitions that it has passed on, and drops exactly the deliveries that one of them has overtaken. Pull requests need none of
// this, because their server ends them at the former leader (failover.go).

const (
	// repetitionsMax bounds one generation of remembered repetitions. It is as many as a failover repeats for a consumer without acks.
	repetitionsMax = 1 << 16
	// repetitionsAge is how long a generation is added to. A session that brings nothing has ended long before.
	repetitionsAge = time.Minute
)

// repetition is a message of a consumer. The consumer is a hash of the names in its ack subjects.
type repetition struct {
	group               ident.Group
	consumer, streamSeq uint64
}

// generation has the newest term in which each message, and any message of each stream, has been passed on as a repetition.
type generation struct {
	messages map[repetition]uint64
	streams  map[ident.Group]uint64
}

// overtaken remembers the repetitions of push consumers that this server has passed on. The zero value remembers none.
type overtaken struct {
	// recent is added to since the monotonic time began. older is forgotten when recent is full or old.
	recent, older generation
	began         int64
}

var namesTable = crc64.MakeTable(crc64.ECMA)

func repetitionOf(group ident.Group, ackSubject []byte) repetition {
	names, _ := cutAckSubject(ackSubject)
	return repetition{group: group, consumer: crc64.Checksum(names, namesTable), streamSeq: positionOf(ackSubject[len(names):]).Stream}
}

// notePassed takes note of a message that this server passes on to its subscribers.
func (o *overtaken) notePassed(now int64, group ident.Group, d *bridge.Delivery, ackSubject []byte) {
	if d.Term == 0 || !d.Traits.Has(bridge.Repeated) || len(ackSubject) == 0 {
		return
	}
	o.age(now)
	if o.recent.messages == nil {
		o.recent = generation{messages: map[repetition]uint64{}, streams: map[ident.Group]uint64{}}
	}
	key := repetitionOf(group, ackSubject)
	o.recent.messages[key] = max(o.recent.messages[key], d.Term)
	o.recent.streams[group] = max(o.recent.streams[group], d.Term)
}

// isRepeated reports whether the leader of a later term has repeated a push delivery, and this server has passed that on.
func (o *overtaken) isRepeated(now int64, group ident.Group, term uint64, ackSubject []byte) bool {
	if term == 0 || len(ackSubject) == 0 {
		return false
	}
	o.age(now)
	for _, g := range [...]*generation{&o.recent, &o.older} {
		// The first condition spares the deliveries of the present leader the second.
		if g.streams[group] > term && g.messages[repetitionOf(group, ackSubject)] > term {
			return true
		}
	}
	return false
}

// age begins a new generation if it is time for one.
func (o *overtaken) age(now int64) {
	if len(o.recent.messages) >= repetitionsMax || time.Duration(now-o.began) >= repetitionsAge {
		*o = overtaken{older: o.recent, began: now}
	}
}
