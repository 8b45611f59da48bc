package status

import (
	"weir/node/broker"
	"weir/node/session"
)

// Serve implements broker.Monitor.
func (s *Source) Serve(a *broker.Account) {
	seen := s.describe(a)
	s.View.Serve(a.Number(), &seen)
}

// Opened implements broker.Monitor.
func (s *Source) Opened() { s.View.Opened() }

// Connected implements broker.Monitor.
func (s *Source) Connected(c *session.Session) { s.View.Connected(c) }

// Closed implements broker.Monitor.
func (s *Source) Closed(c *session.Session) (slow bool) { return s.View.Closed(c) }

// ServerInfo implements broker.Monitor.
func (s *Source) ServerInfo() []byte { return s.View.ServerInfo() }
