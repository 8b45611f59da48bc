package session

import (
	"weir/node/auth"
	"weir/node/event"
)

// Greet sends the delayed INFO of a connection that began silently.
func (s *Session) Greet() {
	if s.reason != 0 || !s.silent {
		return
	}
	s.silent = false
	info := s.info()
	s.begin()
	s.appendInfo(&info)
}

// Locate replaces the address of a proxy with that of its client. It does nothing for other connections.
func (s *Session) Locate(address string, port int) {
	if s.params.Proxied {
		s.params.Address, s.params.Port = address, port
		s.params.Proxied = false
	}
}

// Secured records the outcome of the TLS and WebSocket handshakes; either argument may be nil. It starts the authentication timer and sends
// a delayed INFO.
func (s *Session) Secured(protection *event.TLS, cookies *auth.Cookies) {
	if s.reason != 0 || !s.handshaking {
		return
	}
	s.handshaking, s.tls, s.login.cookies = false, protection, cookies
	s.timers.start(s.step.Mono, s.config.pingInterval(&s.params), s.config.authTimeout(&s.params))
	if !s.silent {
		return
	}
	s.silent = false
	info := s.info()
	if s.params.Way == auth.Standard {
		info.TLSRequired = true
	}
	s.begin()
	s.appendInfo(&info)
}

// TLS returns the TLS state, or nil. The caller must not modify it.
func (s *Session) TLS() *event.TLS { return s.tls }
