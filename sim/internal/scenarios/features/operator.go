package features

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
	"weir/sim/world"
)

// OperatorRow uses the system account during the faults. It moves a stream that is being written from server to server, cancels such moves,
// and asks for the monitoring documents. The stream must keep every message, and no state of a server may make a document fail.
var OperatorRow = scenario.Row{
	Name: "operator", PerMille: 80,
	Excludes: []scenario.Condition{scenario.SingleServer, scenario.Growth, scenario.Blackout},
	Draw: func(d *scenario.Draw) {
		d.Values["replicas"] = int64(d.Rand.Between(1, 2))
		d.Script = d.Spread(d.Rand.Between(8, 24))
	},
	Start: startOperator,
}

const roamingStream = "ROAMING"

// monitoringRequests are subjects below $SYS.REQ, each with a body that asks for all details.
var monitoringRequests = []struct{ subject, body string }{
	{"SERVER.PING.VARZ", ""},
	{"SERVER.PING.CONNZ", `{"subscriptions_detail":true,"auth":true,"sort":"bytes_to"}`},
	{"SERVER.PING.CONNZ", `{"state":2}`},
	{"SERVER.PING.SUBSZ", `{"subscriptions":true}`},
	{"SERVER.PING.JSZ", `{"accounts":true,"streams":true,"consumer":true,"config":true,"raft":true}`},
	{"SERVER.PING.ROUTEZ", `{"subscriptions":true}`},
	{"SERVER.PING.RAFTZ", `{"account":"$G"}`},
	{"SERVER.PING.ACCOUNTZ", `{"account":"$G"}`},
	{"ACCOUNT.PING.STATZ", `{"include_unused":true}`},
}

// operator has the application as the client of its script. The payload of a message is its sequence.
type operator struct {
	script
	system    scenario.Client
	plan      *plan.Plan
	published uint64
}

func startOperator(e *scenario.Env) scenario.Running {
	o := &operator{script: script{client: e.Connect("")}, system: e.Connect(world.SystemUser), plan: e.Plan}
	replicas := max(int(e.Values["replicas"]), 1)
	if plan.DestroysData(e.Plan) || rollsOut(e.Plan) || e.Plan.Cluster.LazyMillis > 0 {
		replicas = e.Plan.SafeReplicas()
	}

	return o.run(func() {
		o.client.Ensure(scenario.API("STREAM.CREATE."+roamingStream, `{"name":%q,"num_replicas":%d}`, roamingStream, replicas))
		for i, key := range e.Steps {
			r := keyed.Key(key).Rand("operator")
			e.SleepUntil(int64(i) * e.EveryMillis * millisecond)
			e.All(o.publish, func() { o.move(r) }, func() { o.monitor(r) })
		}

		o.client.AwaitSteady()
		o.compare()
		o.checkAccount()
	})
}

func (o *operator) publish() {
	o.client.Ensure(numbered(roamingStream, o.published+1), wrongLastSequence)
	o.published++
}

// move asks for a move, and every other time cancels it while it may be under way. Either request may be refused.
func (o *operator) move(r *keyed.Rand) {
	from := object{"server": world.Name(r.Below(o.plan.Nodes))}
	cancels, delay := r.Chance(500), time.Duration(r.LogBetween(1, 300))*time.Millisecond

	moves := o.system.Request(apiRequest("ACCOUNT.STREAM.MOVE.$G."+roamingStream, from)).Succeeded()
	if moves && cancels {
		o.system.Sleep(delay)
		o.system.Request(apiRequest("ACCOUNT.STREAM.CANCEL_MOVE.$G."+roamingStream, nil))
	}
}

// monitor asks all servers for a document, and checks the first that arrives.
func (o *operator) monitor(r *keyed.Rand) {
	request := keyed.Pick(r, monitoringRequests...)
	a := o.system.Request(scenario.Request{Subject: "$SYS.REQ." + request.subject, Body: []byte(request.body)})
	if a == nil {
		return
	}

	var got struct {
		Error *response.Error `json:"error"`
		Data  json.RawMessage `json:"data"`
	}
	sound := json.Unmarshal(a.Payload, &got) == nil && got.Error == nil && len(got.Data) > 0
	o.expect(sound, "monitoring-failed", "%s %s was answered with status %d, %s", request.subject, request.body, a.Status, a.Payload)
}

func (o *operator) compare() {
	var got, want []string
	for seq := range o.published {
		want = append(want, fmt.Sprint(seq+1))
	}

	for r := range o.storedMessages(roamingStream, 1) {
		got = append(got, string(r.Message.Data))
	}
	o.expect(slices.Equal(got, want), "not-conserved", "after its moves %s has the messages %v, want %v", roamingStream, got, want)
}

// accountInfo is what INFO says of an account, as far as it is checked.
type accountInfo struct {
	Streams int `json:"streams"`
}

// checkAccount expects the account to count the plan's streams and this one. Those of other scenarios come and go.
func (o *operator) checkAccount() {
	info := scenario.Query[accountInfo](o.client, apiRequest("INFO", nil))
	least := len(o.plan.Streams) + 1
	o.expect(info.Streams >= least, "monitoring-failed", "the account counts %d streams, want at least %d", info.Streams, least)
}
