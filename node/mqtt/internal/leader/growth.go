package leader

import (
	"time"

	"weir/node/multiraft"
	"weir/spec/ident"
)

// When storage runs short, the leader may evict the queued messages of offline sessions (room.go). But storage is shared, and a device that
// is away for a moment must not pay for whatever else fills it. So an eviction only takes back what the session stream itself has grown by.
//
// Suppose that a server has a limit of 1,600 MiB, of which the leader wants to keep 100 MiB free, and that the session stream holds 50 MiB.
// While there is ample room, whatever it holds is its allowed size. Now another stream grows until only 60 MiB are free. That is 40 MiB too
// few, but the session stream is still at its allowed size, so nothing is evicted. If the session stream then grows to 60 MiB, it has an
// excess of 10 MiB, and the leader evicts that much, although 50 MiB are missing.
//
// A full disk gives no warning, so there is no allowed size for it. What counts then is the stream's lead. If the session stream has lately
// grown by 12 MiB, and all other streams together by 2 MiB, the leader evicts 10 MiB. If the others have grown more, it evicts nothing.
//
// A server knows these sizes from its own start on, and evicts nothing for what happened before.

const (
	// diskGrowthBytes bounds the growth that is held against the stream when a disk fills, and diskGrowthLife is how long a stream that
	// has stopped growing stays suspect.
	diskGrowthBytes = 4 * diskHeadroomBytes
	diskGrowthLife  = time.Minute
)

// growth follows the size of one session stream, on its leader and on its followers.
type growth struct {
	// allowed is the size up to which the stream is not why a limit is short. evicted is what it has paid for exceeding that.
	allowed, evicted int64
	// wasBehind is set if the replica was catching up when it was last observed.
	wasBehind bool

	// own is the size of the stream, and others that of the server's other streams. The bases are the sizes from which their growth counts.
	own, others         int64
	ownBase, othersBase int64
	// grewAt is the monotonic time at which the stream last grew.
	grewAt int64
}

// observe brings the growth of a stream up to date.
func (l *Leader) observe(g *multiraft.Group) *growth {
	own, others := int64(g.Stream.Bytes()), int64(0)
	if server, _ := l.Groups.Room(g); server.Limit >= 0 {
		others = server.Limit - server.Free - own
	}

	w := l.growths[g.ID]
	if w == nil {
		w = &growth{allowed: own, ownBase: own, othersBase: others}
		l.growths[g.ID] = w
	}

	// Streams catch up in any order, so the one that arrives last need not be the one that has filled the storage.
	behind := l.Groups.Behind(g) != ""
	if behind || w.wasBehind {
		w.allowed = max(w.allowed, own)
	}
	w.wasBehind = behind

	w.noteShortage(own, l.shortage(g, 0, true))
	w.noteSizes(own, others, l.Step.Mono)
	return w
}

// Forget is Resign for a stream whose replica leaves this server.
func (l *Leader) Forget(id ident.Group) {
	l.Resign(id)
	delete(l.growths, id)
}

func (w *growth) noteShortage(own int64, short shortage) {
	switch {
	case short.bytes <= -short.headroom:
		w.allowed, w.evicted = own, 0
	case short.bytes <= 0:
		// So close to the limit it does not fall. Another stream could otherwise take each byte that is evicted, and cause the next eviction.
		w.allowed = max(w.allowed, own)
	}
}

func (w *growth) noteSizes(own, others, now int64) {
	if time.Duration(now-w.grewAt) > diskGrowthLife {
		w.ownBase = max(w.ownBase, w.own)
	}
	if own > w.own {
		w.grewAt = now
	}

	w.own, w.others = own, others
	w.ownBase, w.othersBase = min(w.ownBase, own), min(w.othersBase, others)
	if lead := w.lead(); lead < 0 {
		w.ownBase, w.othersBase = own, others
	} else {
		w.ownBase += max(lead-diskGrowthBytes, 0)
	}
}

// lead returns by how much the stream has lately outgrown all others together. A disk gives no warning, so this decides who has filled it.
func (w *growth) lead() int64 { return (w.own - w.ownBase) - (w.others - w.othersBase) }

// excess returns by how much the stream would exceed its allowed size after so many more bytes.
func (w *growth) excess(coming int64) int64 { return w.own + coming - w.allowed }
