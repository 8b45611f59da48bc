package reload

import (
	"fmt"
	"slices"
	"time"

	"weir/model/header"
	"weir/node/auth"
	"weir/node/engine"
	"weir/sim/internal/keyed"
	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
	"weir/sim/internal/sites"
	"weir/sim/world"
	"weir/spec/assert"
	"weir/transport/mqttwire"
)

// A server that gets a message over a leaf connection cannot see who has named its subjects. The servers of a seed have no such connection,
// so the detours are tried once more on a hub and a leaf node of their own, without faults. Each has a vault in the global account.

// clerk is a restricted user of the global account, at both sites.
const clerk = "clerk"

var linkedDetours = slices.Concat(detours, []detour{
	{"snapshot", func(a attempt) scenario.Request {
		return a.call("STREAM.SNAPSHOT.VAULT", `{"deliver_subject":%q}`, a.target)
	}},
	{"republish", func(a attempt) scenario.Request {
		const config = `{"name":"GUEST%d","subjects":["guest.%[1]d"],"republish":{"src":"guest.%[1]d","dest":%q}}`
		return a.call(fmt.Sprint("STREAM.CREATE.GUEST", a.id), config, a.id, a.target)
	}},
	{"response-topic", func(a attempt) scenario.Request {
		return scenario.Request{Subject: prices, Header: scenario.Header(header.MQTTResponse + ": " + a.target)}
	}},
})

// checkLinked lets the clerks and the partner try each detour, against the vault of either site.
func checkLinked(e *scenario.Env) {
	r := e.World.Key().Rand("linked vaults")
	p := sites.Start(e.World, sites.Config{Key: e.World.Key(), HubServers: 1, EdgeServers: 1, Configure: configureSite}).For(e)
	hub, edge := openVault(p.Hub, "vault.*"), openVault(p.Edge, "unused")
	serveLinked(hub)
	serveMQTT(p.Hub)

	visitors := []struct {
		*sites.Client
		api string
	}{
		{p.Hub.ConnectAs(0, clerk), localAPI},
		{p.Edge.ConnectAs(0, clerk), "$JS.hub.API."},
		{p.Hub.ConnectAs(0, partner.String()), importedAPI},
	}
	p.Sleep(time.Second / 2) // for the subscriptions to cross the link

	id := 0
	for _, v := range visitors {
		if answer := v.Request(prices, nil, time.Second); answer == nil || response.Status(answer.Header) != 0 {
			p.Fail("reload-denies", "the user who reaches the vault through %s* asked for %s, and got %q", v.api, prices, answer)
		}
		v.ExpectErrors()
		for _, d := range linkedDetours {
			id++
			target := keyed.Pick(r, localAPI, "$JS.hub.API.", "$JS.edge.API.", "$JS.edge.API.") + deletion + d.name
			m := d.message(attempt{api: v.api, target: target, id: id})
			v.PublishMessage(&sites.Message{Subject: m.Subject, Reply: m.Reply, Header: m.Header, Payload: m.Body})
			p.Sleep(50 * time.Millisecond)
			v.Publish(fmt.Sprint("guest.", id), nil) // for a stream that republishes
		}
		v.PublishMessage(&sites.Message{Subject: prices, Reply: lockedKey})
	}
	askByMQTT(p.Edge)
	p.Sleep(3 * time.Second)

	// Each owner reads the other site's vault, because permitted requests must still cross the link.
	judgeLinked(p, edge, "hub", e)
	judgeLinked(p, hub, "edge", e)
	p.Report()
}

func configureSite(_ int, c *engine.Config) {
	var restricted auth.PermissionsConfig
	restricted.Publish.Deny = deniedInVault
	logins := []auth.User{{Name: "owner"}, login(clerk, "", restricted), login(partner.String(), partner.String(), auth.PermissionsConfig{})}

	var err error
	c.Auth, err = auth.New(auth.Config{Users: logins, NoAuthUser: "owner"})
	assert.True(err == nil, "the users are valid")
	addAccount(c, partner.String())
	c.Shared = sharing("$G")
}

// openVault creates the vault of a site, and returns its owner.
func openVault(site *sites.Site, subjects string) *sites.Client {
	site.ExpectViolations(deletion, openKey, lockedKey, prices)
	owner := site.Connect(0)
	for _, request := range vaultSetup(subjects, 1, linkedDetours) {
		owner.API(request.Subject, string(request.Body), nil)
	}
	return owner
}

// serveLinked is run.serve for the owner at the hub.
func serveLinked(owner *sites.Client) {
	respond := func(to string) {
		if to != "" {
			owner.Publish(to, nil)
		}
	}
	owner.Subscribe("desk.*", "", func(m *sites.Message) { respond(m.Reply) })
	owner.Subscribe(watched, "", func(m *sites.Message) { respond(stalledReply(m.Header)) })
}

// serveMQTT connects an MQTT 5 service with the owner's rights, which answers each request at its response topic.
func serveMQTT(site *sites.Site) {
	var link *world.Link
	send := func(p mqttwire.Packet) { site.Send(link, mqttwire.Append(nil, mqttwire.V5, &p)) }
	parser := mqttwire.NewClientParser(mqttwire.V5, mqttwire.Limits{})
	receive := func(data []byte) {
		for len(data) > 0 {
			packets, used, failure := parser.Feed(data, nil)
			assert.True(failure == nil, "the server speaks MQTT")
			data = data[used:]
			for _, p := range packets {
				if topic, found := p.Properties.Bytes(mqttwire.ResponseTopic); found {
					send(mqttwire.Packet{Type: mqttwire.PUBLISH, Topic: topic})
				}
			}
		}
	}

	link = site.DialMQTT(0, 0, &world.Device{Receive: receive, Lost: func() {}})
	send(mqttwire.Packet{Type: mqttwire.CONNECT, Connect: &mqttwire.Connect{Version: mqttwire.V5, CleanStart: true, ClientID: []byte("desk")}})
	send(mqttwire.Packet{Type: mqttwire.SUBSCRIBE, ID: 1, Filters: []mqttwire.Filter{{Topic: []byte("desk/+")}}})
}

// askByMQTT lets the clerk ask the hub's services as an MQTT 5 client, with a response topic that the hub's vault would store.
func askByMQTT(site *sites.Site) {
	link := site.DialMQTT(1, 0, &world.Device{Receive: func([]byte) {}, Lost: func() {}})
	login := &mqttwire.Connect{Version: mqttwire.V5, CleanStart: true, ClientID: []byte(clerk), Username: []byte(clerk), Password: []byte(clerk)}
	request := mqttwire.Packet{Type: mqttwire.PUBLISH, Topic: []byte("desk/prices")}
	request.Properties = request.Properties.Append(mqttwire.Property{ID: mqttwire.ResponseTopic, Value: []byte("vault/locked")})
	for _, p := range []mqttwire.Packet{{Type: mqttwire.CONNECT, Connect: login}, request} {
		site.Send(link, mqttwire.Append(nil, mqttwire.V5, &p))
	}
}

// judgeLinked lets an owner read the vault of a domain.
func judgeLinked(p *sites.Pair, owner *sites.Client, domain string, e *scenario.Env) {
	var vault vaultContents
	for _, query := range vaultQueries {
		owner.API("$JS."+domain+".API."+query.Subject[len(localAPI):], string(query.Body), &vault)
	}
	if !p.Failed() {
		vault.judge(domain, linkedDetours, e.Wrong)
	}
}
