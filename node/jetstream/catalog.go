package jetstream

import (
	"weir/model/jsapi"
	"weir/spec/ident"
)

// Capturer implements broker.Catalog.
func (s *Service) Capturer(account string, routed ident.Group, to []byte) *jsapi.StreamConfig {
	g := s.groups.Get(routed)
	if g == nil && s.groups.Catalog() != nil {
		// The routes lack subjects of a stream whose replica here is stopped or behind, but MQTT clients still reach that stream.
		g = s.groups.Get(s.groups.Catalog().StreamOf(account, to))
	}
	if g == nil {
		return nil
	}
	return g.Entry.Config
}

// HasStream implements broker.Catalog.
func (s *Service) HasStream(account, name string) bool { return s.groups.Named(account, name) != nil }
