package mqtt

import (
	"iter"

	"weir/model/fields"
	"weir/model/mqtt/internal/codec"
)

// A will can outlive its connection, and with it the server's knowledge of the client. So a session stores the author of its will, from
// which the leader can find the present permissions. If they forbid the will, the leader withdraws it before it is published.

// WillAuthor returns the Login.WillAuthor of the session's will, or "".
func (s *Session) WillAuthor() string { return s.willAuthor }

// Connected reports whether a connection owns the session.
func (s *Session) Connected() bool { return s.gateway != nil }

// Session returns the session of a client id, or nil. The caller must not modify it.
func (t *Table) Session(clientID string) *Session { return t.byClientID[clientID] }

// AuthoredWills yields the sessions that have a will with an author.
func (t *Table) AuthoredWills() iter.Seq[*Session] {
	return func(yield func(*Session) bool) {
		for _, box := range t.mailboxes.Items() {
			if box != nil && box.session != nil && box.session.willAuthor != "" && !yield(box.session) {
				return
			}
		}
	}
}

// WithdrawWill returns the control that discards the present will of the session. It spares the will of a later connection.
func (s *Session) WithdrawWill() []byte {
	return codec.AppendUvarints(fields.AppendText([]byte{controlWithdrawWill}, s.id), s.serial, s.connections)
}

func (t *Table) withdrawWill(r *fields.Reader) (withdrawn int) {
	s, serial, connections := t.byClientID[string(r.Bytes())], r.Uvarint(), r.Uvarint()
	if s == nil || s.serial != serial || s.connections != connections || s.will == nil {
		return 0
	}

	s.markChanged()
	s.setWill(nil, "")
	return 1
}
