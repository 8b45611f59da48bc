package leafqueue

import (
	"slices"
	"strings"

	"weir/model/meta"
	"weir/model/mqtt"
	"weir/model/subject"
	"weir/node/broker"
	"weir/node/mqtt/internal/gateway"
)

// This file works out which MQTT messages an account's streams need from other systems.
//
// The system at the far end of a leaf connection queues a message for us only if we have asked for it, by a filter: a
// subject pattern with a note of who wants it. The filters for MQTT subscriptions come from the table of MQTT sessions.
// All others follow from the catalog, which is the cluster's list of streams, and from the configuration. For example:
//
//	the account has                                            so it asks for
//	a stream that captures "readings.>"                        readings.>
//	a subject mapping from "old.*" to "new.*"                  old.*
//	an importer of "sales.>" with a stream for "sales.eu.*"    sales.eu.*
//	an importer of "alarms.>" with MQTT sessions               alarms.>
//
// The note is a set of bits (mqtt.Want), of which this file uses three:
//
//	WantedByStream      queue the far end's own messages, even during an outage
//	WantedWhileLinked   while the connection is up, queue all messages, even those of other leaf nodes
//	WantedBySlowStream  the stream is far behind, so keep its messages in the queue, and do not send them yet

// wantedByAnyReader is for subjects that may lead to a stream or to a subscriber, when we cannot tell which.
const wantedByAnyReader = mqtt.WantedByStream | mqtt.WantedWhileLinked

// updateCatalogFilters brings Account.catalogFilters and Account.slowStreamsText up to date.
func (a *Account) updateCatalogFilters() {
	streams := a.server.Groups.Catalog().Streams(a.name)
	a.slowStreamsText = a.describeSlowStreams(streams)

	var filters filterList
	brokerAccount := a.server.Broker.Account(a.name)
	for _, s := range streams {
		want := mqtt.WantedByStream
		if a.isSlow(s) {
			want |= mqtt.WantedBySlowStream
			// The far end knows a mapped message only by the subject under which it was published.
			for _, pattern := range s.Config.Subjects {
				filters.add(want, brokerAccount.MappedInto(pattern)...)
			}
		}
		filters.add(want, s.Config.Subjects...)
	}

	// The far end knows neither the mappings nor the importers of this account, so it is asked for all that may reach a
	// reader through them.
	filters.add(wantedByAnyReader, brokerAccount.MappedPatterns()...)
	for _, importer := range brokerAccount.Importers() {
		a.addImporterFilters(&filters, importer)
	}

	// Links notice a change by the identity of the slice, so an equal list must not replace it.
	if !slices.Equal(filters, a.catalogFilters) {
		a.catalogFilters = filters
	}
}

// isSlow reports whether so many messages are already waiting here for a stream that further ones should stay at their
// senders.
func (a *Account) isSlow(s *meta.Stream) bool { return slices.Contains(a.parkedStreams.Slow, s.Name) }

// describeSlowStreams lists the names of the slow streams, for operators.
func (a *Account) describeSlowStreams(streams []*meta.Stream) string {
	var names []string
	for _, s := range streams {
		if a.isSlow(s) {
			names = append(names, s.Name)
		}
	}
	return strings.Join(names, ", ")
}

// addImporterFilters adds what another account needs through one import. An import may rename subjects, and the far end
// knows only the names in this account, the exporter.
func (a *Account) addImporterFilters(filters *filterList, importer *broker.Importer) {
	groups, importingAccount := a.server.Groups, importer.Account.Name()
	atExporter, atImporter := importPatterns(importer)
	if sessionStream := groups.Named(importingAccount, gateway.StreamName); sessionStream != nil {
		// The importer has MQTT sessions. We do not follow their subscriptions, so they may want anything that it
		// imports.
		filters.add(wantedByAnyReader, atExporter)
		return
	}

	for _, s := range groups.Catalog().Streams(importingAccount) {
		for _, captured := range s.Config.Subjects {
			if needed, overlaps := subject.Intersection(captured, atImporter); overlaps {
				neededAtExporter := importer.Names.AppendThere(nil, []byte(needed)) // "there" is the exporter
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
