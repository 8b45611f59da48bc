package jetstream

import (
	"weir/model/consumer"
	"weir/model/jsapi"
	"weir/model/readrules"
	"weir/model/rules"
	"weir/node/jetstream/internal/api"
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

// ReadRules implements broker.Catalog.
func (s *Service) ReadRules(account, stream string, subscriber *readrules.Subscriber) *readrules.Rules {
	catalog := s.groups.Catalog()
	if catalog == nil {
		return nil
	}
	entry := catalog.Stream(account, stream)
	if entry == nil {
		return nil
	}
	cluster := readrules.Cluster{Origins: api.Origins(catalog, account, s.config.Domain), Scale: s.groups.Scale()}
	return subscriber.Scope(entry.Config, cluster).Rules()
}

// RulesScale implements broker.Catalog.
func (s *Service) RulesScale() consumer.Scale { return s.groups.Scale() }

// AllowListsBind implements broker.Catalog.
func (s *Service) AllowListsBind() bool { return s.groups.Version().Has(rules.AllowListsBindBySubject) }

// CatalogIndex implements broker.Catalog.
func (s *Service) CatalogIndex() uint64 {
	if catalog := s.groups.Catalog(); catalog != nil {
		return catalog.Applied()
	}
	return 0
}
