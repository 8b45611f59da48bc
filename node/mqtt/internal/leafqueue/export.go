package leafqueue

import (
	"weir/model/mqtt"
	"weir/model/rules"
	"weir/node/mqtt/internal/gateway"
	"weir/node/mqtt/internal/imports"
)

// This file gives an MQTT message that has arrived over a leaf connection (a link) to the MQTT clients of other
// accounts.
//
// Suppose that the link belongs to the account FLEET, and that the account ANALYTICS imports "alarms.>" from FLEET.
// Each account has its own session table. FLEET's table commits the message first, because it knows whether the message
// is new, and whether it is the newest retained message of its topic. Its outcome decides what ANALYTICS gets:
//
//	outcome in FLEET               meaning                                ANALYTICS gets the message
//	Done                           new                                    as it is
//	Outdated                       new, but a newer one is retained       without the retain flag
//	Repeated, RepeatedRetained     known, and still the retained message  as it is
//	Repeated, RepeatedUnretained   known, and not to be retained          without the retain flag
//	Repeated, RepeatedInVain       known, and no importer needs it        not at all
//	Refused                        not committed                          not at all
//
// A known message is exported again because a server may have crashed after FLEET committed the message and before
// ANALYTICS did. ANALYTICS recognizes a duplicate by its position in the sender's queue. importers.go gives messages to
// the streams of other accounts.

// exportToImporters gives a message for which the table has reported its outcome to the MQTT clients of importing
// accounts, and to the queues of their links.
func (r *receiver) exportToImporters(op *mqtt.Op, result gateway.Result) {
	exported, mayRetain := decideExport(result)
	if !exported {
		return
	}

	m := imports.Message{Message: op.Message}
	m.Retain = m.Retain && mayRetain
	// The far end may have served the shared subscriptions, which are NATS queue groups, by itself. OnlyListedGroups
	// then limits the message to the groups in m.Groups, which is empty.
	m.OnlyListedGroups = op.SkipsSharedSubs
	if mayRelay := r.link.ImportsCrossOn(); mayRelay {
		m.EntersLeafQueues, m.Arrival = true, r.describeArrival(&op.Envelope, result.Outcome)
	}

	// The sender gets its acknowledgement only once the importers have committed the message too (acks.go). An importer
	// without MQTT sessions has been given nothing, and may have no state here to wait for.
	exporter, srv := r.link.account, r.link.server
	for _, importer := range srv.host.Export(exporter.gateway.BrokerAccount, m) {
		if a := srv.accounts[importer.Account.Name()]; a != nil && a.imports != nil {
			r.acks.awaitImporter(a)
		}
	}
}

// decideExport reports whether importing accounts get a message, and whether they may retain it.
func decideExport(result gateway.Result) (exported, mayRetain bool) {
	switch result.Outcome {
	case mqtt.Done:
		return true, true
	case mqtt.Outdated:
		return true, false
	case mqtt.Repeated:
		repetition := mqtt.Repetition(result.Token) // for this outcome, the token says which kind of repetition it is
		mayRetain = repetition == mqtt.RepeatedRetained
		return mayRetain || repetition == mqtt.RepeatedUnretained, mayRetain
	default:
		return false, false
	}
}

// describeArrival tells an importing account how a message has come here. The position lets that account recognize a
// duplicate. If the message comes from a hub, the hub's id keeps the account from sending the message back there.
// Otherwise that id is 0.
func (r *receiver) describeArrival(envelope *mqtt.LinkEnvelope, outcome mqtt.Outcome) mqtt.Arrival {
	return mqtt.Arrival{
		Flags:    envelope.Flags & mqtt.FlagsKeptOnRelay,
		Hub:      r.farHubID,
		At:       envelope.At,
		Repeated: outcome == mqtt.Repeated,
	}
}

// ImportsCrossOn implements session.QueueEnd. It reports whether a message from this link may be relayed over the links
// of the accounts that import it. That needs a cluster whose servers have all been upgraded.
func (l *link) ImportsCrossOn() bool { return l.server.Groups.Version().Has(rules.MQTTImportsCrossOn) }
