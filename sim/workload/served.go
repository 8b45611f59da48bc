package workload

import (
	"bytes"
	"strings"

	"weir/sim/internal/response"
)

// Without faults no request may fail as temporarily unavailable: leadership and its changes must be invisible to clients. A stream whose
// creation was confirmed has responders on every server.

// unavailable marks an API error with code 503.
var unavailable = []byte(`"error":{"code":503`)

// notAvailable marks the error "JetStream system temporarily unavailable".
var notAvailable = []byte(`"err_code":10008`)

// full marks the error of a stream at its limits, which is definite although its code is 503.
var full = []byte(`"err_code":10077`)

// served checks an answer in a run without faults. Others may ask leaders to step down meanwhile.
func (l *Workload) served(k *call, m *message) {
	if m == nil || !l.faultless || !l.ready || k.subject == "" {
		return
	}
	if m.status != response.NoResponders && (!bytes.Contains(m.payload, unavailable) || bytes.Contains(m.payload, full)) {
		return
	}
	if strings.HasPrefix(k.subject, "$JS.ACK.") {
		return // the consumer may have been deleted since the delivery
	}
	if strings.Contains(k.subject, ".PEER.REMOVE.") || strings.Contains(k.subject, ".LEADER.STEPDOWN.") {
		return // there may be no server for another replica, or no other that can lead
	}
	if k.client.checksItself {
		return // these clients also publish without interest, and check the answer themselves
	}
	if l.plan.DisksMayStall() && l.world.Invariants.DeposedSince(k.at) {
		return // a sync outlasted an election, and the leader that was overtaken refuses what it could not commit
	}
	outcomeUnknown := strings.HasPrefix(k.subject, "$JS.API.") && bytes.Contains(m.payload, notAvailable)
	if outcomeUnknown && l.world.Invariants.OvertakenSince(k.at) {
		return // a snapshot does not tell a former leader what has become of its proposals; a publish then gets no answer at all
	}
	l.wrong("unserved", "%s was answered with status %d, %q", k.subject, m.status, m.payload)
}
