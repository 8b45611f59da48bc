package collector

import (
	"weir/node/broker"
	"weir/node/broker/session"
)

// Serve implements broker.Monitor.
func (s *Status) Serve(a *broker.Account) {
	seen := s.describe(a)
	s.View.Serve(a.Number(), &seen)
}

// Opened implements broker.Monitor.
func (s *Status) Opened() { s.View.Opened() }

// Connected implements broker.Monitor.
func (s *Status) Connected(c *session.Session) { s.View.Connected(c) }

// Closed implements broker.Monitor.
func (s *Status) Closed(c *session.Session) (slow bool) { return s.View.Closed(c) }

// ServerInfo implements broker.Monitor.
func (s *Status) ServerInfo() []byte { return s.View.ServerInfo() }
