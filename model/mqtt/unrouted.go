package mqtt

import (
	"encoding/binary"
	"maps"
	"slices"

	"weir/model/fields"
	"weir/model/mqtt/internal/codec"
	"weir/spec/splitmix"
)

// The command that publishes a will gives it only to the sessions of the table. The leader has to route it to NATS subscribers, streams
// and other systems, and may fail before it has. So the table keeps the will until a leader confirms that it is routed.

// unroutedWill is such a will. Its mailbox has ended and is always empty, but gives it a slot in the checkpoint, and its number. The id of
// the mailbox is the client id.
type unroutedWill struct {
	mailbox
	message *Message
	// publishedAt is in Unix nanoseconds.
	publishedAt int64
	// outdated is set once the client id has connected again.
	outdated bool
}

// layout has an unrouted will as a session that has ended and still has a will, which no real session does.
func (w *unroutedWill) layout() (*sessionState, uint32) {
	state := &w.table.unrouted.scratch
	*state = sessionState{will: w.message, leftAt: w.publishedAt, connections: codec.Bit(w.outdated), parts: w.table.hashWill(w.message, "")}
	return state, 0
}

// unroutedWills indexes the unrouted wills. It is derived from Table.mailboxes.
type unroutedWills struct {
	table    *Table
	bySerial map[uint64]*unroutedWill
	// current has those that are not outdated, by their client ids. A client id has at most one, as each will needs a connection.
	current map[string]*unroutedWill
	// scratch is the result of unroutedWill.layout.
	scratch sessionState
}

func (u *unroutedWills) add(w *unroutedWill) {
	if u.bySerial == nil {
		u.bySerial, u.current = map[uint64]*unroutedWill{}, map[string]*unroutedWill{}
	}
	u.bySerial[w.serial] = w
	if !w.outdated {
		u.current[w.id] = w
	}
	u.table.bytes += willBytes(w.message)
}

// UnroutedWill is a will that has been published to the sessions, and perhaps to nobody else.
type UnroutedWill struct {
	// Number names it in the table, and ascends in the order of publication. Token identifies its message, as the function Token does.
	Number, Token uint64
	ClientID      string
	// Message must not be modified.
	Message *Message
	// Outdated is set once the client id has connected again, and may have published newer messages.
	Outdated bool
}

// UnroutedWills returns the numbers of all unrouted wills, in ascending order.
func (t *Table) UnroutedWills() []uint64 { return slices.Sorted(maps.Keys(t.unrouted.bySerial)) }

// UnroutedWill returns the unrouted will with a number, and reports whether there is one.
func (t *Table) UnroutedWill(number uint64) (UnroutedWill, bool) {
	w := t.unrouted.bySerial[number]
	if w == nil {
		return UnroutedWill{}, false
	}
	token := splitmix.Mix(uint64(w.publishedAt)) + number
	return UnroutedWill{Number: number, Token: token, ClientID: w.id, Message: w.message, Outdated: w.outdated}, true
}

// keep keeps a will that is being published, and returns its number.
func (u *unroutedWills) keep(clientID string, will *Message) uint64 {
	w := &unroutedWill{message: will.clone(), publishedAt: u.table.stream.Now()}
	u.table.addMailbox(&w.mailbox, w, clientID)
	w.ended = true
	u.add(w)
	return w.serial
}

// outdate notes that a client id has connected.
func (u *unroutedWills) outdate(clientID string) {
	if w := u.current[clientID]; w != nil {
		w.markChanged()
		w.outdated = true
		delete(u.current, clientID)
	}
}

// WillsRouted returns the control that makes the table forget some unrouted wills.
func WillsRouted(numbers []uint64) []byte {
	return codec.AppendUvarints(binary.AppendUvarint([]byte{controlWillsRouted}, uint64(len(numbers))), numbers...)
}

// forget applies the control of WillsRouted.
func (u *unroutedWills) forget(r *fields.Reader) {
	for range r.Count() {
		w := u.bySerial[r.Uvarint()]
		if w == nil {
			continue
		}

		delete(u.bySerial, w.serial)
		if !w.outdated {
			delete(u.current, w.id)
		}
		u.table.bytes -= willBytes(w.message)
		w.remove()
	}
}
