package mqtt

import (
	"encoding/binary"
	"maps"
	"slices"

	"weir/model/fields"
	"weir/spec/splitmix"
)

// The command that publishes a will gives it only to the sessions of the table. The leader has to route it to NATS subscribers, streams
// and other systems, and may fail before it has. So the table keeps the will until a leader confirms that it is routed.
//
// Such a will is kept in a Session of its own that has ended, and so is saved and counted like any other. No other session that has ended
// has a will. Its leftAt is when the will was published, and its connections is 1 once the client id has connected again.

// unroutedWills are the sessions that keep a published will. They are derived from Table.sessions.
type unroutedWills struct {
	bySerial map[uint64]*Session
	// current has those whose client id has not connected since. A client id has at most one, as each will needs a connection.
	current map[string]*Session
}

func (u *unroutedWills) add(s *Session) {
	if u.bySerial == nil {
		u.bySerial, u.current = map[uint64]*Session{}, map[string]*Session{}
	}
	u.bySerial[s.serial] = s
	if s.connections == 0 {
		u.current[s.clientID] = s
	}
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
	s := t.unrouted.bySerial[number]
	if s == nil {
		return UnroutedWill{}, false
	}
	token := splitmix.Mix(uint64(s.leftAt)) + number
	return UnroutedWill{Number: number, Token: token, ClientID: s.clientID, Message: s.will, Outdated: s.connections > 0}, true
}

// keepUnrouted keeps a will that is being published, and returns its number.
func (t *Table) keepUnrouted(clientID string, will *Message) uint64 {
	s := t.addSession(clientID)
	s.ended, s.leftAt = true, t.stream.Now()
	t.setWill(s, will, "")
	t.unrouted.add(s)
	return s.serial
}

// outdateUnrouted notes that a client id has connected.
func (t *Table) outdateUnrouted(clientID string) {
	if s := t.unrouted.current[clientID]; s != nil {
		t.touch(s)
		s.connections = 1
		delete(t.unrouted.current, clientID)
	}
}

// WillsRouted returns the control that makes the table forget some unrouted wills.
func WillsRouted(numbers []uint64) []byte {
	return appendUvarints(binary.AppendUvarint([]byte{controlWillsRouted}, uint64(len(numbers))), numbers...)
}

func (t *Table) forgetRouted(r *fields.Reader) {
	for range r.Count() {
		s := t.unrouted.bySerial[r.Uvarint()]
		if s == nil {
			continue
		}

		delete(t.unrouted.bySerial, s.serial)
		if s.connections == 0 {
			delete(t.unrouted.current, s.clientID)
		}
		t.setWill(s, nil, "")
		t.remove(s)
	}
}
