package broker

import (
	"maps"
	"slices"

	"weir/model/jsapi"
	"weir/model/jsapi/advisory"
	"weir/model/subject"
	"weir/node/broker/exports"
	"weir/node/broker/msgtrace"
	"weir/node/broker/subs"
	"weir/spec/assert"
	"weir/spec/ident"
)

// describeToService returns a client's description in JSON, with all details if share is set; nil if it is not connected here.
func (b *Broker) describeToService(client ident.Conn, share bool) []byte {
	c := b.clients[client]
	if c == nil {
		return nil
	}
	info := describe(c.session, &b.config.Sessions.Info)
	if !share {
		info = &advisory.ClientInfo{Account: info.Account, RTT: info.RTT}
	}
	return jsapi.AppendJSON(nil, info)
}

// Reshare replaces the exports, imports and mappings. They are validated, and all their accounts have been added.
func (b *Broker) Reshare(shared []exports.Account) {
	b.services.Clear()
	b.countImportedHomes(-1)
	defer b.countImportedHomes(1)
	b.config.Shared, b.renames = shared, false
	listened := make([][]*subs.Sub, len(b.accounts))
	for i, a := range b.accounts {
		a.mappings, a.routes.Tracing.Sampling = nil, msgtrace.Sampling{}
		a.importers = nil
		listened[i] = a.routes.Unimport()
	}
	b.importServices()
	for _, a := range b.accounts {
		if !a.jetStream {
			b.serveAPI(a) // depends on whether the account imports the API
		}
	}
	b.importStreams()
	for i, a := range b.accounts {
		for _, sub := range listened[i] {
			a.routes.Reimport(sub)
		}
	}
	b.eachSubscription((*subs.Table).Reimport)
}

// eachSubscription visits all subscriptions except those of the JetStream API.
func (b *Broker) eachSubscription(do func(*subs.Table, *subs.Sub)) {
	for _, id := range b.ids() {
		s := b.clients[id].session
		for _, sub := range s.Subs() {
			do(s.Table(), sub)
		}
	}
	for _, stream := range slices.Sorted(maps.Keys(b.captures)) {
		c := b.captures[stream]
		for _, sub := range c.subs {
			do(c.account.routes, sub)
		}
	}
	for _, token := range slices.Sorted(maps.Keys(b.listeners)) {
		do(b.listeners[token].routes, b.listeners[token].sub)
	}
}

// importServices sets up service imports and mappings.
func (b *Broker) importServices() {
	for i := range b.config.Shared {
		shared := &b.config.Shared[i]
		a := b.named[shared.Name]
		if len(shared.Mappings) > 0 {
			mappings, err := exports.NewMappings(shared.Mappings, b.config.Sessions.Info.Cluster)
			assert.True(err == nil, "mappings of accounts have been checked", a.number)
			a.mappings, b.renames = mappings, true
		}
		a.routes.Tracing.Sampling = shared.Trace
	}
	for _, a := range b.accounts {
		a.mapped = a.readvertise(a.mapped, a.mappings.Sources())
	}
	b.imports(exports.Service, func(a, from *Account, i *exports.Import, names *subject.Renaming) {
		for k := range b.config.Shared {
			if exporter := &b.config.Shared[k]; exporter.Name == from.name {
				export := exporter.ExportFor(i, a.name)
				assert.True(export != nil, "imports have been checked", a.number)
				b.services.Import(a.routes, names, i.Share, exports.Provider{Account: from.name, Routes: from.routes, Export: *export, Mappings: from.mappings})
			}
		}
	})
}

// importStreams sets up stream imports for subsequent subscriptions.
func (b *Broker) importStreams() {
	b.imports(exports.Stream, func(a, from *Account, i *exports.Import, names *subject.Renaming) {
		a.routes.Import(subs.StreamImport{Exporter: from.name, From: from.routes, Names: names, Importer: a.name, AllowTrace: i.AllowTrace})
		from.addImporter(&Importer{Account: a, Names: names})
	})
}

// imports calls do with each import of the kind.
func (b *Broker) imports(kind exports.Kind, do func(a, from *Account, i *exports.Import, names *subject.Renaming)) {
	for k := range b.config.Shared {
		shared := &b.config.Shared[k]
		for at := range shared.Imports {
			i := &shared.Imports[at]
			if i.Kind != kind {
				continue
			}
			names, err := subject.NewRenaming(i.Subject, i.Local())
			assert.True(err == nil, "subjects of imports have been checked")
			do(b.named[shared.Name], b.named[i.Account], i, names)
		}
	}
}

// importsAPI reports whether an account imports $JS.API from another one. The local "not enabled" responder must then stay silent.
func (b *Broker) importsAPI(a *Account) bool {
	for i := range b.config.Shared {
		shared := &b.config.Shared[i]
		for at := range shared.Imports {
			m := &shared.Imports[at]
			if shared.Name == a.name && m.Kind == exports.Service && subject.Matches("$JS.API.INFO", m.Local()) {
				return true
			}
		}
	}
	return false
}
