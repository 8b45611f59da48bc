package session

import "weir/transport/wire"

// unwanted reports whether Config.TurnsAway applies to the connection. Operators still need to reach the server.
func (s *Session) unwanted() bool {
	return s.config.TurnsAway && s.identity.Account != s.config.SystemAccount
}

// TurnAway closes the connection if Config.TurnsAway applies to it. It sends no -ERR, after which clients would not reconnect.
func (s *Session) TurnAway() {
	if s.unwanted() && (s.connected || s.leaf != nil) {
		s.LameDuck()
		s.Close(wire.ServerShutdown, "")
	}
}

// turnsAway refuses an operation of an unwanted connection, or returns false if it does no harm. The PING that ends a client's handshake
// is refused, so the client tries its next server before it has sent anything.
func (s *Session) turnsAway(op *wire.Op) bool {
	switch {
	case s.leaf != nil:
		s.Close(wire.ServerShutdown, "")
	case op.Kind == wire.KindConnect || op.Kind == wire.KindSub || op.Kind == wire.KindUnsub:
		return false
	case op.Kind == wire.KindPub && len(op.Reply) > 0 && s.connect.NoResponders:
		s.publisher.sendNoResponders(op.Subject, op.Reply)
	default:
		s.Close(wire.ServerShutdown, "server is not a member of its JetStream cluster")
	}
	return true
}
