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
//	the message                                     ANALYTICS gets it
//	is new                                          as it is
//	is new, but a newer one is retained             without the retain flag
//	has arrived before                              again, and skips it if it has it already
//	was refused, or has told FLEET nothing new      not at all
//
// A repeated message is exported again because a server may have failed between the two tables. importers.go gives
// messages to the streams of other accounts.

// exportToImporters gives a message for which the table has reported its outcome to the MQTT clients of importing
// accounts, and to the queues of their links.
func (r *receiver) exportToImporters(op *mqtt.Op, result gateway.Result) {
	exported, mayRetain := decideExport(result)
	if !exported {
		return
	}

	m := imports.Message{Message: op.Message}
	m.Retain = m.Retain && mayRetain
	m.OnlyListedGroups = op.SkipsSharedSubs // the list is empty, so no shared subscription gets the message
	if r.link.ImportsCrossOn() {
		m.EntersLeafQueues, m.Arrival = true, r.describeArrival(&op.Envelope, result.Outcome)
	}

	// The sender gets its acknowledgement only once the importers have committed the message too (acks.go).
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
		switch mqtt.Repetition(result.Token) {
		case mqtt.RepeatedRetained:
			return true, true
		case mqtt.RepeatedUnretained:
			return true, false
		}
	}
	return false, false
}

// describeArrival tells an importing account how a message has come here. The position lets that account recognize a
// repetition, and the hub's id keeps it from sending the message back over a link of its own.
func (r *receiver) describeArrival(envelope *mqtt.LinkEnvelope, outcome mqtt.Outcome) mqtt.Arrival {
	return mqtt.Arrival{
		Flags:    envelope.Flags & mqtt.FlagsKeptOnRelay,
		Hub:      r.farHubID,
		At:       envelope.At,
		Repeated: outcome == mqtt.Repeated,
	}
}

// ImportsCrossOn implements session.QueueEnd. It reports whether a message from this link may go on over the links of
// the accounts that import it. That needs a cluster whose servers have all been upgraded.
func (l *link) ImportsCrossOn() bool { return l.server.Groups.Version().Has(rules.MQTTImportsCrossOn) }
