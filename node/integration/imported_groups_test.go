package integration

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"weir/model/header"
	"weir/model/jsapi"
	"weir/node/auth"
	"weir/node/broker/exports"
	"weir/node/engine"
	"weir/node/event"
	"weir/transport/mqttwire"
)

// usersOf gives each account a user of the same name.
func usersOf(t *testing.T, accounts ...string) *auth.Authenticator {
	var config auth.Config
	for _, name := range accounts {
		config.Users = append(config.Users, auth.User{Name: name, Password: "p", Account: name})
	}
	users, err := auth.New(config)
	if err != nil {
		t.Fatal(err)
	}
	return users
}

func loginOf(account string) string { return fmt.Sprintf(`,"user":%q,"pass":"p"`, account) }

// knowsMarks is the field of CONNECT by which a leaf node shows that it is a Weir server.
const knowsMarks = `,"weir_groups":true`

var shopAccounts = []string{"shop", "billing", "audit"}

// newShop starts servers on which the account shop exports "orders.*" to billing and audit.
func newShop(t *testing.T, servers int, change func(*engine.Config)) *cluster {
	return newClusterOf(t, servers, func(c *engine.Config) {
		imports := []exports.Import{{Account: "shop", Subject: "orders.*"}}
		c.Linked, c.Auth = true, usersOf(t, shopAccounts...)
		c.Accounts = []engine.Account{{Name: "shop", JetStream: new(jsapi.Unlimited())}, {Name: "billing"}, {Name: "audit"}}
		c.Shared = []exports.Account{
			{Name: "shop", Exports: []exports.Export{{Subject: "orders.*"}}}, {Name: "billing", Imports: imports}, {Name: "audit", Imports: imports},
		}
		if change != nil {
			change(c)
		}
	})
}

// workersOf returns members of the group "workers" in an account, one on each of the servers.
func (c *cluster) workersOf(account string, as role, servers ...int) (members []party) {
	for _, server := range servers {
		members = append(members, c.join(server, as, loginOf(account)+knowsMarks).subscribe("orders.new", "workers"))
	}
	return members
}

// groupsAnnouncedTo returns the queue groups for "orders.new" that have been announced to a leaf node and not withdrawn since the last read.
func groupsAnnouncedTo(link party) (groups []string) {
	link.c.settle()
	for _, line := range regexp.MustCompile(`LS([+-]) orders.new (\S+)`).FindAllStringSubmatch(link.r.read(link.id), -1) {
		groups = slices.DeleteFunc(groups, func(g string) bool { return g == line[2] })
		if line[1] == "+" {
			groups = append(groups, line[2])
		}
	}
	slices.Sort(groups)
	return groups
}

func TestQueueGroupBelongsToItsAccount(t *testing.T) {
	for _, as := range []role{plainClient, leafNode} {
		c := newShop(t, 3, nil)
		groups := [][]party{c.workersOf("shop", as, 0, 1), c.workersOf("billing", as, 1, 2), c.workersOf("audit", as, 2, 0, 0)}
		client, site := c.join(0, plainClient, loginOf("shop")), c.join(1, leafNode, loginOf("shop")+knowsMarks)
		names := groupsAnnouncedTo(site)

		for _, publisher := range []party{client, site} {
			publisher.publish(100, "orders.new", names...)
			for i, members := range groups {
				if got := received(members...); got != 100 {
					t.Errorf("of 100 messages of a %s, the %ss of %s get %d", publisher.role, as, shopAccounts[i], got)
				}
			}
		}
	}
}

func TestClientsCannotJoinTheGroupOfAnImporter(t *testing.T) {
	c := newShop(t, 1, nil)
	billing := c.workersOf("billing", plainClient, 0)
	name := groupsAnnouncedTo(c.join(0, leafNode, loginOf("shop")+knowsMarks))[0]

	intruder := c.join(0, plainClient, loginOf("shop")).subscribe("orders.new", name)
	if got := intruder.r.read(intruder.id); !strings.Contains(got, "Permissions Violation") {
		t.Errorf("a subscription to the group %s is answered with %q", name, got)
	}
	intruder.publish(100, "orders.new")
	if got := received(billing...); got != 100 {
		t.Errorf("the importer gets %d of 100 messages", got)
	}
}

func TestLinkPermissionsKnowAnImportersGroupByItsPlainName(t *testing.T) {
	c := newShop(t, 1, func(c *engine.Config) {
		permissions, err := auth.NewPermissions(auth.PermissionsConfig{Subscribe: auth.Rules{Allow: []string{"orders.* workers"}}})
		if err == nil {
			c.Auth, err = auth.New(auth.Config{Users: []auth.User{{Name: "shop", Password: "p", Account: "shop", Permissions: permissions}}})
		}
		if err != nil {
			t.Fatal(err)
		}
	})
	publisher := c.join(0, plainClient, loginOf("shop"))
	for group, want := range map[string]int{"workers": 1, "auditors": 0} {
		site := c.join(0, leafNode, loginOf("shop")+knowsMarks).subscribe("orders.new", group+"~import~0123456789abcdef")
		publisher.publish(1, "orders.new")
		if got := received(site); got != want {
			t.Errorf("an importer's group %s behind the link gets %d messages, want %d", group, got, want)
		}
	}
}

func TestDeliverGroupSpansAccounts(t *testing.T) {
	for name, join := range map[string]func(c *cluster) []party{
		"all accounts": func(c *cluster) []party {
			return slices.Concat(c.workersOf("shop", plainClient, 0, 1), c.workersOf("billing", plainClient, 1, 2), c.workersOf("audit", plainClient, 0, 2))
		},
		"only importers": func(c *cluster) []party {
			return slices.Concat(c.workersOf("billing", plainClient, 1), c.workersOf("audit", plainClient, 2))
		},
		"behind links": func(c *cluster) []party {
			return slices.Concat(c.workersOf("shop", leafNode, 0), c.workersOf("billing", leafNode, 1), c.workersOf("audit", leafNode, 2))
		},
	} {
		c := newShop(t, 3, nil)
		members := join(c)
		ask := c.asker("shop", 0)
		ask("$JS.API.STREAM.CREATE.JOBS", `{"name":"JOBS","subjects":["jobs"],"num_replicas":3}`, `"did_create":true`)
		ask("$JS.API.CONSUMER.CREATE.JOBS.C", `{"stream_name":"JOBS","config":{"durable_name":"C","ack_policy":"explicit",`+
			`"max_deliver":1,"deliver_subject":"orders.new","deliver_group":"workers"}}`, `"num_pending":0`)
		c.join(0, plainClient, loginOf("shop")).publish(200, "jobs")
		c.runFor(time.Second)

		total := 0
		for i, member := range members {
			got := received(member)
			if total += got; got == 0 {
				t.Errorf("%s: member %d gets no delivery", name, i)
			}
		}
		if total != 200 {
			t.Errorf("%s: the group gets %d deliveries of 200 messages", name, total)
		}
	}
}

// nats-server delivers only if it knows of the deliver group by its name, and then names every group that it knows of.
func TestConsumerOfNatsServerReachesImportersOnce(t *testing.T) {
	c := newShop(t, 2, nil)
	members := slices.Concat(c.workersOf("billing", plainClient, 0), c.workersOf("audit", plainClient, 1))
	site := c.join(0, leafNode, loginOf("shop"))
	names := groupsAnnouncedTo(site)
	if len(names) != 3 || names[0] != "workers" {
		t.Fatalf("the leaf node knows of the groups %q", names)
	}

	site.r.send(site.id, strings.Repeat("LMSG orders.new + $JS.ACK.S.C.1.1.1.1.0@jobs "+strings.Join(names, " ")+" 3\r\njob\r\n", 100))
	if got := received(members...); got != 100 {
		t.Errorf("the importers get %d of 100 deliveries", got)
	}
	site.publish(100, "orders.new", names...)
	if billing, audit := received(members[0]), received(members[1]); billing != 100 || audit != 100 {
		t.Errorf("the importers get %d and %d of 100 ordinary messages", billing, audit)
	}
}

// Weir 0.13.0 checks the whole name of a group against the permissions of a link, and so never chooses a marked one.
func TestImporterGetsMessagesOfAHubThatAllowsItsGroupByName(t *testing.T) {
	for _, hub := range []struct {
		info  string
		names int
	}{
		{info: `"import":{"allow":["orders.* workers"]}`, names: 1},
		{info: `"import":{"allow":["orders.* workers"]}` + knowsMarks, names: 3},
		{info: `"import":{"allow":["orders.*"],"deny":["> _weir_.>"]}`, names: 3},
	} {
		c := newShop(t, 1, nil)
		members := slices.Concat(c.workersOf("shop", plainClient, 0), c.workersOf("billing", plainClient, 0), c.workersOf("audit", plainClient, 0))
		link := party{c: c, r: c.rigs[0], id: 2000, role: higherHub}
		link.dial(&event.Uplink{Account: "shop"}, `"cluster":"hub",`+hub.info)
		names := groupsAnnouncedTo(link)
		if len(names) != hub.names {
			t.Errorf("a hub with %s knows of the groups %q", hub.info, names)
		}

		link.publish(100, "orders.new", names...)
		for i, member := range members {
			if got := received(member); got != 100 {
				t.Errorf("of 100 messages of a hub with %s, %s gets %d", hub.info, shopAccounts[i], got)
			}
		}
	}
}

func TestImportersSharedSubscriptionGetsMessagesOfAnOlderHub(t *testing.T) {
	const device = 2001
	for _, allowed := range []string{`"orders.*"`, `"orders.*","jobs workers"`} {
		// Only a single server passes a message at QoS 0 through the sessions of importers.
		c := newShop(t, 1, func(c *engine.Config) { c.Cluster, c.Accounts[1].JetStream = engine.Cluster{}, new(jsapi.Unlimited()) })
		r := c.rigs[0]
		r.out[device] = &strings.Builder{}
		r.node.Step(event.Input{Kind: event.Opened, Conn: device, Text: "127.0.0.1:5000", ConnType: auth.MQTT})
		login := &mqttwire.Connect{Version: mqttwire.V311, ClientID: []byte("printer"), Username: []byte("billing"), Password: []byte("p")}
		for _, p := range []mqttwire.Packet{
			{Type: mqttwire.CONNECT, Connect: login},
			{Type: mqttwire.SUBSCRIBE, ID: 1, Filters: []mqttwire.Filter{{Topic: []byte("$share/workers/orders/new")}}},
		} {
			r.node.Step(event.Input{Kind: event.Packets, Conn: device, Packets: []mqttwire.Packet{p}})
			c.runFor(time.Second)
		}

		link := party{c: c, r: r, id: 2000, role: higherHub}
		link.dial(&event.Uplink{Account: "shop"}, `"headers":true,"import":{"allow":[`+allowed+`]}`)
		names := strings.Join(groupsAnnouncedTo(link), " ")
		const atQoS0 = header.MQTTStart + "0\r\n\r\n"
		r.send(link.id, fmt.Sprintf("HMSG orders.new | %s %d %d\r\n%sjob\r\n", names, len(atQoS0), len(atQoS0)+len("job"), atQoS0))
		c.runFor(time.Second)
		if got := strings.Count(r.read(device), "job"); got != 1 {
			t.Errorf("a hub that allows %s sends a message for the groups %q, and the importer gets it %d times", allowed, names, got)
		}
	}
}

func TestQueueGroupBelongsToItsAccountOnServersWithoutJetStream(t *testing.T) {
	c := newShop(t, 2, func(c *engine.Config) { c.JetStream.Enabled = false })
	shop, billing := c.workersOf("shop", plainClient, 0, 1), c.workersOf("billing", plainClient, 1)
	c.join(0, plainClient, loginOf("shop")).publish(100, "orders.new")
	if s, b := received(shop...), received(billing...); s != 100 || b != 100 {
		t.Errorf("the groups get %d and %d of 100 messages", s, b)
	}

	c.join(1, leafNode, loginOf("shop")+knowsMarks).publish(10, "orders.new", "workers")
	if got := received(billing...); got != 0 {
		t.Errorf("the importer gets %d messages that are for the exporter's group", got)
	}
}

// recordSharedGroups collects what a server logs about shared queue groups from now on.
func (r *rig) recordSharedGroups() *[]string {
	var lines []string
	r.logged = func(line event.LogLine) {
		if strings.Contains(line.Text, "queue group") {
			lines = append(lines, line.Text)
		}
	}
	return &lines
}

func TestLogNamesSharedQueueGroups(t *testing.T) {
	c := newShop(t, 3, nil)
	lines := c.rigs[0].recordSharedGroups()
	shop, billing, audit := c.join(0, plainClient, loginOf("shop")), c.join(1, plainClient, loginOf("billing")), c.join(2, leafNode, loginOf("audit"))

	for _, step := range []struct {
		member         party
		subject, group string
		want           string
	}{
		{member: billing, subject: "orders.new", group: "workers"},
		{member: c.join(0, plainClient, loginOf("billing")), subject: "orders.*", group: "workers"},
		{member: shop, subject: "refunds", group: "workers"},
		{member: shop, subject: "orders.old", group: "workers", want: `["billing" "shop"] share the queue group "workers"`},
		{member: shop, subject: "orders.new", group: "workers"},
		{member: billing, subject: "orders.new", group: "readers"},
		{member: audit, subject: "orders.old", group: "readers"},
		{member: audit, subject: ">", group: "readers", want: `["audit" "billing"] share the queue group "readers"`},
	} {
		*lines = nil
		step.member.subscribe(step.subject, step.group)
		c.runFor(time.Second)

		expected := step.want != ""
		if expected && (len(*lines) != 1 || !strings.Contains((*lines)[0], step.want)) || !expected && len(*lines) > 0 {
			t.Errorf("after %s joins %s, the log has %q", step.subject, step.group, *lines)
		}
	}
}
