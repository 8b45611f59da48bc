package broker

import (
	"maps"
	"reflect"
	"slices"

	"weir/model/jsapi"
	"weir/model/jsapi/advisory"
	"weir/model/subject"
	"weir/node/broker/exports"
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
	info.User = c.session.Identity().User // services trust it, and the name that is shown may be the client's own choice
	if !share {
		info = &advisory.ClientInfo{Account: info.Account, RTT: info.RTT}
	}
	return jsapi.AppendJSON(nil, info)
}

// Reshare replaces the exports, imports and mappings. They are validated, and all their accounts have been added.
func (b *Broker) Reshare(shared []exports.Account) {
	listed := make(map[string]bool, len(shared))
	for i := range shared {
		listed[shared[i].Name] = true
	}

	shared = slices.Clip(shared)
	for _, a := range b.accounts {
		if !a.Removed() && !listed[a.name] {
			shared = append(shared, exports.Account{Name: a.name})
		}
	}
	b.ReshareSome(shared)
}

// ReshareSome is like Reshare, but leaves alone the accounts that are not listed. With an account whose exports or mappings change, all its
// importers must be listed.
func (b *Broker) ReshareSome(shared []exports.Account) {
	reimported := map[*subs.Table]string{}
	for _, a := range b.setShared(shared) {
		reimported[a.routes] = a.name
		a.countImportedHomes(-1)
		listened := a.unimport()

		a.importServices()
		if !a.jetStream || b.config.Sessions.Info.Domain != "" {
			b.serveAPI(a) // depends on whether the account imports the API
		}
		a.importStreams()
		for _, sub := range listened {
			a.routes.Reimport(sub)
		}
		a.eachSubscription(a.routes.Reimport)
		a.countImportedHomes(1)
	}
	b.services.EndWithdrawn(reimported)
}

// setShared records what accounts share, and applies their mappings. It returns those whose imports have to be set up again.
func (b *Broker) setShared(shared []exports.Account) (outdated []*Account) {
	// A service import holds the export and the mappings of its provider.
	providers := map[string]bool{}
	for _, next := range shared {
		a := b.named[next.Name]
		remapped := !reflect.DeepEqual(a.shared.Mappings, next.Mappings)
		if remapped {
			a.setMappings(next.Mappings)
		}
		providers[a.name] = remapped || !reflect.DeepEqual(a.shared.Exports, next.Exports)
	}

	providerChanged := func(i exports.Import) bool { return i.Kind == exports.Service && providers[i.Account] }
	for _, next := range shared {
		a := b.named[next.Name]
		if !slices.Equal(a.shared.Imports, next.Imports) || slices.ContainsFunc(next.Imports, providerChanged) {
			outdated = append(outdated, a)
		}
		a.shared, a.routes.Tracing.Sampling = next, next.Trace
	}
	return outdated
}

func (a *Account) setMappings(list []exports.Mapping) {
	b := a.broker
	var aliases subs.Aliases
	if a.mappings != nil {
		a.mappings = nil
		b.renaming--
	}
	if len(list) > 0 {
		mappings, err := exports.NewMappings(list, b.config.Sessions.Info.Cluster)
		assert.True(err == nil, "mappings of accounts have been checked", a.number)
		a.mappings, aliases = mappings, mappings.Aliases
		b.renaming++
	}
	a.mapped = a.readvertise(a.mapped, a.mappings.Sources())
	a.routes.Leafs.SetAliases(aliases)
}

// unimport ends the account's imports, and returns the subscriptions that listened to streams.
func (a *Account) unimport() []*subs.Sub {
	a.broker.services.Unimport(a.routes)
	for _, i := range a.imported {
		i.exporter.importers.Remove(i.Names.There(), i)
	}
	a.imported = nil
	return a.routes.Unimport()
}

// eachSubscription visits the account's subscriptions except those of the JetStream API.
func (a *Account) eachSubscription(do func(*subs.Sub)) {
	for _, id := range slices.Sorted(maps.Keys(a.conns)) {
		for _, sub := range a.conns[id].session.Subs() {
			do(sub)
		}
	}
	for _, stream := range slices.Sorted(maps.Keys(a.captures)) {
		for _, sub := range a.captures[stream].subs {
			do(sub)
		}
	}
	for _, token := range slices.Sorted(maps.Keys(a.listeners)) {
		do(a.listeners[token])
	}
}

// importServices sets up service imports.
func (a *Account) importServices() {
	a.eachImport(exports.Service, func(from *Account, i *exports.Import, names *subject.Renaming) {
		export := from.shared.ExportFor(i, a.name)
		assert.True(export != nil, "imports have been checked", a.number)
		provider := exports.Provider{Account: from.name, Routes: from.routes, Export: *export, Mappings: from.mappings}
		a.broker.services.Import(a.routes, names, i.Share, provider)
	})
}

// importStreams sets up stream imports for subsequent subscriptions.
func (a *Account) importStreams() {
	a.eachImport(exports.Stream, func(from *Account, i *exports.Import, names *subject.Renaming) {
		a.routes.Import(subs.StreamImport{Exporter: from.name, From: from.routes, Names: names, Importer: a.name, AllowTrace: i.AllowTrace})
		importer := &Importer{Account: a, Names: names, exporter: from}
		from.addImporter(importer)
		a.imported = append(a.imported, importer)
	})
}

// eachImport calls do with each import of the kind.
func (a *Account) eachImport(kind exports.Kind, do func(from *Account, i *exports.Import, names *subject.Renaming)) {
	for at := range a.shared.Imports {
		if i := &a.shared.Imports[at]; i.Kind == kind {
			names, err := subject.NewRenaming(i.Subject, i.Local())
			assert.True(err == nil, "subjects of imports have been checked")
			do(a.broker.named[i.Account], i, names)
		}
	}
}

// importsService reports whether the account imports a service under a subject that overlaps the pattern.
func (a *Account) importsService(pattern string) bool {
	return slices.ContainsFunc(a.shared.Imports, func(i exports.Import) bool {
		return i.Kind == exports.Service && subject.Overlaps(pattern, i.Local())
	})
}
