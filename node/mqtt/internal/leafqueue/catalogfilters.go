package leafqueue

import (
	"slices"
	"strings"

	"weir/model/mqtt"
	"weir/model/subject"
	"weir/node/broker"
	"weir/node/mqtt/internal/gateway"
)

// This file works out which MQTT messages an account's streams need from other systems.
//
// A site queues messages during an outage only if its hub has asked for them, by a filter: a subject pattern with a
// note of who wants it. The session table knows what MQTT subscriptions want. The rest follows from the catalog of
// streams and from the configuration. For example:
//
//	the account has                                            so it asks for
//	a stream that captures "readings.>"                        readings.>
//	a subject mapping from "old.*" to "new.*"                  old.*
//	an importer of "sales.>" with a stream for "sales.eu.*"    sales.eu.*
//	an importer of "alarms.>" with MQTT sessions               alarms.>

// wantedByAnyReader asks for messages whose readers we do not know. They are kept through an outage, as for a stream,
// and while the link is up they also come from other leaf nodes, as for a subscriber.
const wantedByAnyReader = mqtt.WantedByStream | mqtt.WantedWhileLinked

// updateCatalogFilters brings Account.catalogFilters and Account.slowStreams up to date.
func (a *Account) updateCatalogFilters() {
	var filters filterList
	slow := a.addStreamFilters(&filters)
	a.slowStreams = strings.Join(slow, ", ")

	// The far end knows neither the mappings nor the importers of this account, so it is asked for all that may reach a
	// reader through them.
	brokerAccount := a.server.Broker.Account(a.name)
	filters.add(wantedByAnyReader, brokerAccount.MappedPatterns()...)
	for _, importer := range brokerAccount.Importers() {
		a.addImporterFilters(&filters, importer)
	}

	// Links notice a change by the identity of the slice, so an equal list must not replace it.
	if !slices.Equal(filters, a.catalogFilters) {
		a.catalogFilters = filters
	}
}

// addStreamFilters adds the subjects of the account's own streams. It returns the names of the slow streams, for which
// so many messages are already waiting here that further ones had better stay at their senders.
func (a *Account) addStreamFilters(filters *filterList) (slow []string) {
	for _, s := range a.server.Groups.Catalog().Streams(a.name) {
		want := mqtt.WantedByStream
		if isSlow := slices.Contains(a.parkedStreams.Slow, s.Name); isSlow {
			want |= mqtt.WantedBySlowStream
			slow = append(slow, s.Name)
		}
		filters.add(want, s.Config.Subjects...)
	}
	return slow
}

// addImporterFilters adds what another account needs through one import. An import may rename subjects, and the far end
// knows only the names in this account, the exporter.
func (a *Account) addImporterFilters(filters *filterList, importer *broker.Importer) {
	groups, importingAccount := a.server.Groups, importer.Account.Name()
	atExporter, atImporter := importPatterns(importer)
	if hasSessions := groups.Named(importingAccount, gateway.StreamName) != nil; hasSessions {
		// We do not follow the subscriptions of the importer's MQTT clients, so they may want anything that it imports.
		filters.add(wantedByAnyReader, atExporter)
		return
	}

	for _, s := range groups.Catalog().Streams(importingAccount) {
		for _, captured := range s.Config.Subjects {
			if needed, overlaps := subject.Intersection(captured, atImporter); overlaps {
				neededAtExporter := importer.Names.AppendThere(nil, []byte(needed)) // undoes the renaming
				filters.add(mqtt.WantedByStream, string(neededAtExporter))
			}
		}
	}
}

// filterList collects filters.
type filterList []mqtt.LinkFilter

// add appends a filter for each pattern, except for the subjects that the server uses for MQTT itself.
func (l *filterList) add(want mqtt.Want, patterns ...string) {
	for _, pattern := range patterns {
		if !strings.HasPrefix(pattern, gateway.ReservedPrefix) {
			*l = append(*l, mqtt.LinkFilter{Pattern: pattern, Want: want})
		}
	}
}
