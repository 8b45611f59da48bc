package monitor

import (
	"net/url"
	"testing"
)

func TestStartupFailsOnlyForWhatWaitingCures(t *testing.T) {
	full, led := JetStream{Failure: "no space", DiskFull: true}, MetaGroup{Leader: "n2"}
	for _, c := range []struct {
		name    string
		state   JetStream
		catalog MetaGroup
		clock   string
		waits   bool
	}{
		{name: "recovery", state: JetStream{Recovering: 1}, catalog: led, waits: true},
		{name: "no leader", waits: true},
		{name: "catalog behind", catalog: MetaGroup{Leader: "n2", Behind: "far"}, waits: true},
		{name: "stalled disk", state: JetStream{Stall: "no answer"}, catalog: led, waits: true},
		{name: "failed disk", state: JetStream{Failure: "I/O error"}, catalog: led, waits: true},
		{name: "full disk", state: full, catalog: led},
		{name: "behind on a full disk", state: full, catalog: MetaGroup{Leader: "n2", Behind: "far"}},
		{name: "checkpoint", catalog: MetaGroup{Leader: "n2", Unsaved: "I/O error"}},
		{name: "checkpoint and recovery", state: JetStream{Recovering: 1}, catalog: MetaGroup{Leader: "n2", Unsaved: "I/O error"}, waits: true},
		{name: "unknown account", state: JetStream{Orphans: []Orphan{{Account: "A", Stream: "S"}}}, catalog: led},
		{name: "clock", catalog: led, clock: "it is off"},
	} {
		s := &troubled{snapshot: Snapshot{JetStream: &c.state, Cluster: &Cluster{Meta: &c.catalog, Clock: c.clock}}}
		if a := Handle("/healthz", url.Values{"startup": {"true"}}, s); (a.Status != statusOK) != c.waits {
			t.Errorf("%s: the startup probe says %s", c.name, a.Body)
		}
		if a := Handle("/healthz", nil, s); a.Status != statusUnavailable {
			t.Errorf("%s: /healthz says %s", c.name, a.Body)
		}
	}
}
