package integration

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"weir/model/rules"
	"weir/node/auth"
	"weir/node/broker/exports"
	"weir/node/engine"
	"weir/node/event"
	"weir/transport/peerwire"
)

func TestAnAllowListRefusesUnlistedStreamsOnlyOnceTheUpgradeIsFinalized(t *testing.T) {
	for _, read := range storedReads() {
		if read.overhears {
			continue
		}
		r := newReading(t, allowing("rpc.billing"), "S", "s", `"s.>"`)
		read.run(r, "s.>")
		r.finishSearches()
		if got, refused := r.received(); len(got) > 0 || !refused {
			t.Errorf("%s: the user receives %v, refused: %t", read.name, got, refused)
		}

		var lines []string
		held := &reading{stream: "S", root: "s", subjects: r.subjects}
		held.rig = newRig(t, func(config *engine.Config) {
			holdAtOldest(config)
			config.Auth = usersWith(t, allowing("rpc.billing"))
		}).withClient()
		held.logged = func(line event.LogLine) { lines = append(lines, line.Text) }
		held.mustAPI("STREAM.CREATE.S", `{"name":"S","subjects":["s.>"],"allow_direct":true}`)
		held.fill()
		held.open(clerkConn, `"headers":true,"user":"clerk","pass":"p"`)
		held.send(clerkConn, clerkSubscriptions)
		read.run(held, "s.>")
		held.finishSearches()
		warns := func(line string) bool {
			return strings.Contains(line, `User "clerk"`) && strings.Contains(line, "before the upgrade is finalized")
		}
		if got, refused := held.received(); len(got) == 0 || refused || !slices.ContainsFunc(lines, warns) {
			t.Errorf("%s, before the upgrade is finalized: the user receives %v, refused: %t, and the log has %q", read.name, got, refused, lines)
		}
	}
}

func TestAStreamCapturesInboxesOnlyForAUserWhoMaySubscribeToThem(t *testing.T) {
	denying := auth.PermissionsConfig{Subscribe: auth.Rules{Deny: []string{"payroll.>"}}}
	for _, c := range []struct {
		permissions auth.PermissionsConfig
		// old is the subject that an administrator has given the stream, or "".
		old, pattern      string
		refused, captures bool
	}{
		{permissions: allowing(), pattern: "_INBOX.>", refused: true},
		{permissions: allowing("rpc"), pattern: ">", refused: true},
		{permissions: allowing(), pattern: "_R_.>", refused: true},
		{permissions: denying, pattern: "_INBOX.>", refused: true},
		{permissions: denying, pattern: "*.*.*"},
		{permissions: allowing(), pattern: "_INBOX.clerk.kept"},
		{permissions: allowing("_INBOX.>"), pattern: "_INBOX.other.>", captures: true},
		{permissions: allowing(), old: "news", pattern: "_INBOX.other.>", refused: true},
		{permissions: allowing(), old: "*.*.*", pattern: "_INBOX.other.*", refused: true},
		{permissions: allowing(), old: "_INBOX.other.>", pattern: "_INBOX.other.>", captures: true},
	} {
		r := &reading{rig: newRig(t, func(config *engine.Config) { config.Auth = usersWith(t, c.permissions) }).withClient()}
		const config = `{"name":"TAP","subjects":[%q],"no_ack":true}`
		call := "STREAM.CREATE.TAP"
		if c.old != "" {
			r.mustAPI(call, fmt.Sprintf(config, c.old))
			call = "STREAM.UPDATE.TAP"
		}
		r.open(clerkConn, `"headers":true,"user":"clerk","pass":"p"`)
		r.send(clerkConn, "SUB _INBOX.clerk.answer a\r\n")
		r.ask(call, config, c.pattern)
		r.finishSearches()
		answer := r.read(clerkConn)
		if strings.Contains(answer, "would capture inboxes") != c.refused || strings.Contains(answer, `"error"`) != c.refused {
			t.Errorf("%+v: the answer is %s", c, answer)
		}
		if c.refused {
			continue
		}

		r.pub(1, "_INBOX.other.1", "", "secret")
		r.finishSearches()
		if info := r.mustAPI("STREAM.INFO.TAP", ""); strings.Contains(info, `"messages":0`) == c.captures {
			t.Errorf("%+v: the stream is %s", c, info)
		}
	}
}

// pushToInbox creates a consumer of the hub's stream ORDERS that delivers to the inbox of a new connection of the clerk.
func (f *linkedSites) pushToInbox(r *rig) (received string) {
	inbox := "_INBOX.push." + r.config.ServerName
	clerk := f.login(r, "clerk", inbox)
	f.must(f.hub.rigs[0], "CONSUMER.CREATE.ORDERS", `{"stream_name":"ORDERS","config":{"ack_policy":"none","deliver_subject":"`+inbox+`"}}`)
	f.runFor(time.Second)
	return r.read(clerk)
}

// A withheld delivery uses up an attempt. So a server may withhold only what the stream's leader would refuse to a new request.
func TestUnlistedDeliveriesAreWithheldOnlyOnceTheUpgradeOfTheirStreamIsFinalized(t *testing.T) {
	users := usersNamed(t, map[string]auth.PermissionsConfig{"clerk": {Subscribe: auth.Rules{Allow: []string{"_INBOX.>", "orders.open"}}}})
	coreOnly := func(c *engine.Config) { c.JetStream.Enabled = false }
	for _, hold := range []rules.Version{rules.Oldest, 0} {
		f := newLinkedSites(t, users, hold)
		f.hub.add(func(c *engine.Config) { c.Auth, c.Linked = users, true; coreOnly(c) })
		f.hub.connect(0, 2)
		f.hub.connect(1, 2)
		core := f.hub.rigs[2]
		core.logged = f.hub.rigs[0].logged
		f.fillOrders()
		for name, r := range map[string]*rig{
			"a site":                     f.addSite(1, users, event.Uplink{User: "admin"}),
			"a site without JetStream":   f.addSite(2, users, event.Uplink{User: "admin"}, coreOnly),
			"a server without JetStream": core,
		} {
			f.log.Reset()
			got, binds := f.pushToInbox(r), hold == 0
			warned := strings.Contains(f.log.String(), "before the upgrade is finalized")
			if !strings.Contains(got, "<open>") || strings.Contains(got, "<secret>") == binds || warned == binds {
				t.Errorf("with hold_version %d, the clerk at %s gets %q, and the log has %q", hold, name, got, &f.log)
			}
		}
	}
}

func TestDeliveriesFromAServerThatIgnoresAllowListsAreNotWithheld(t *testing.T) {
	const link = 7
	users := usersNamed(t, map[string]auth.PermissionsConfig{
		"clerk": {Subscribe: auth.Rules{Allow: []string{"_INBOX.>", "rpc"}, Deny: []string{"orders.secret"}}},
	})
	f := newLinkedSites(t, users, 0)
	f.hub.rigs[0].openLeaf(link, `"user":"admin","pass":"p"`)
	for _, r := range []*rig{f.hub.rigs[0], f.hub.rigs[1], f.addSite(1, users, event.Uplink{User: "admin"})} {
		clerk := f.login(r, "clerk", "_INBOX.push")
		for _, stored := range []string{"orders.open", "orders.secret"} {
			f.hub.rigs[0].send(link, "LMSG _INBOX.push $JS.ACK.ORDERS.C.1.1.1.1.0@"+stored+" 1\r\nx\r\n")
		}
		f.settle()
		if got := r.read(clerk); !strings.Contains(got, "orders.open") || strings.Contains(got, "orders.secret") {
			t.Errorf("the clerk at %s gets %q", r.config.ServerName, got)
		}
	}
}

// A server of 0.14.0 does not know the bits with which servers tell each other whether a delivery's leader applies allow lists.
func TestDeliveriesThroughAHubServerOfThePreviousReleaseAreNotWithheld(t *testing.T) {
	const listCheckBits = 3 << 12
	users := usersNamed(t, map[string]auth.PermissionsConfig{"clerk": {Subscribe: auth.Rules{Allow: []string{"_INBOX.>", "rpc"}}}})
	for _, throughOld := range []bool{true, false} {
		f := newLinkedSites(t, users, rules.Oldest)
		streams, readers := f.addSite(0, users, event.Uplink{User: "admin"}), f.addSite(1, users, event.Uplink{User: "admin"})
		if throughOld {
			f.hub.edits = func(frame *peerwire.Frame) { frame.MsgFlags &^= listCheckBits }
		}
		clerk := f.login(readers, "clerk", "_INBOX.push")
		f.must(streams, "STREAM.CREATE.ORDERS", `{"name":"ORDERS","subjects":["orders.*"]}`)
		f.ask(streams, "admin", "orders.new", "<new>")
		f.must(streams, "CONSUMER.CREATE.ORDERS", `{"stream_name":"ORDERS","config":{"ack_policy":"none","deliver_subject":"_INBOX.push"}}`)
		f.runFor(time.Second)

		// Both sites are finalized, so the list applies as soon as the hub can tell, although the hub's own upgrade is not finalized.
		if got := readers.read(clerk); strings.Contains(got, "<new>") != throughOld {
			t.Errorf("through a server of the previous release: %t; the clerk gets %q", throughOld, got)
		}
	}
}

func TestDeliveriesOfAnotherAccountAreNotWithheldBeyondALink(t *testing.T) {
	const pull = "$JS.API.CONSUMER.MSG.NEXT.ORDERS.*"
	hubUsers, err := auth.New(auth.Config{Users: []auth.User{{Name: "owner"}, {Name: "link", Password: "p", Account: "GUEST"}}, NoAuthUser: "owner"})
	if err != nil {
		t.Fatal(err)
	}
	f := newLinkedSites(t, nil, 0, rightsConfig(t, "GUEST", nil,
		exports.Account{Name: "$G", Exports: []exports.Export{
			{Kind: exports.Service, Subject: pull, Responses: exports.Streamed}, {Kind: exports.Stream, Subject: "_INBOX.push"},
		}},
		exports.Account{Name: "GUEST", Imports: []exports.Import{
			{Kind: exports.Service, Account: "$G", Subject: pull, To: "shop.next.*"}, {Kind: exports.Stream, Account: "$G", Subject: "_INBOX.push"},
		}},
	), func(c *engine.Config) { c.Auth = hubUsers })
	users := usersNamed(t, map[string]auth.PermissionsConfig{"clerk": {Subscribe: auth.Rules{Allow: []string{"_INBOX.>", "rpc"}}}})
	site := f.addSite(1, users, event.Uplink{User: "link"})
	clerk := f.login(site, "clerk", "_INBOX.push")

	f.hub.expect(0, "$JS.API.STREAM.CREATE.ORDERS", `{"name":"ORDERS","subjects":["orders.*"]}`, `"created"`)
	f.hub.expect(0, "orders.new", "<new>", `"seq":1`)
	for name, options := range map[string]string{"PULL": "", "PUSH": `,"deliver_subject":"_INBOX.push"`} {
		f.hub.expect(0, "$JS.API.CONSUMER.CREATE.ORDERS."+name, `{"stream_name":"ORDERS","config":{"name":"`+name+`"`+options+`}}`, `"created"`)
	}
	pulled := f.ask(site, "clerk", "shop.next.PULL", "1")
	if pushed := site.read(clerk); !strings.Contains(pulled, "<new>") || !strings.Contains(pushed, "<new>") {
		t.Errorf("the clerk pulls %q, and is pushed %q", pulled, pushed)
	}
}

func TestAnImporterMakesNoStreamCaptureTheExportersInboxes(t *testing.T) {
	c := newClusterOf(t, 1, rightsConfig(t, "GUEST", nil, importing("$JS.API.STREAM.>")...))
	const config = `{"name":%q,"subjects":[%q],"no_ack":true}`
	c.expect(0, "$JS.API.STREAM.CREATE.OLD", fmt.Sprintf(config, "OLD", "_INBOX.old"), `"created"`)
	r := c.rigs[0]
	r.open(2, `"user":"sender"`)
	r.send(2, "SUB _INBOX.guest 1\r\n")
	guest := func(to, body, want string) {
		r.pub(2, to, "_INBOX.guest", body)
		c.run(2)
		if got := r.read(2); !strings.Contains(got, want) {
			t.Errorf("%s %s is answered with %q", to, body, got)
		}
	}
	for _, step := range []struct{ verb, name, pattern, want string }{
		{"CREATE", "TAP", "_INBOX.other.>", "would capture inboxes"},
		{"CREATE", "TAP", "_R_.>", "would capture inboxes"},
		{"CREATE", "TAP", "orders.>", `"created"`},
		{"UPDATE", "TAP", "_INBOX.other.>", "would capture inboxes"},
		{"UPDATE", "OLD", "_INBOX.old", `"created"`},
	} {
		guest("far.$JS.API.STREAM."+step.verb+"."+step.name, fmt.Sprintf(config, step.name, step.pattern), step.want)
	}
	guest("far.$JS.API.STREAM.RESTORE.NEW", `{"config":`+fmt.Sprintf(config, "NEW", "_INBOX.other.>")+`,"state":{}}`, "would capture inboxes")
}

func TestAnImportOfTheOwnAPILeavesInboxesToTheRightsOfTheUser(t *testing.T) {
	own := importing("$JS.API.STREAM.>")
	own[0].Imports = own[1].Imports
	c := newClusterOf(t, 1, rightsConfig(t, "", []string{"far.>"}, own[0]))
	const config = `{"name":%q,"subjects":[%q],"no_ack":true}`
	c.expect(0, "far.$JS.API.STREAM.CREATE.ALL", fmt.Sprintf(config, "ALL", "_INBOX.audit"), `"created"`)

	r := c.rigs[0]
	r.open(2, `"user":"sender"`)
	r.send(2, "SUB _INBOX.restricted 1\r\n")
	r.pub(2, "far.$JS.API.STREAM.CREATE.TAP", "_INBOX.restricted", fmt.Sprintf(config, "TAP", "_R_.>"))
	c.run(2)
	if got := r.read(2); !strings.Contains(got, "would capture inboxes") {
		t.Errorf("a user with subscribe rules is answered with %q", got)
	}

	// The far end has not seen that this subject is a request, so its user may be restricted too.
	r.openLeaf(3, `"user":"owner"`)
	r.send(3, "LS+ _INBOX.leaf\r\n")
	body := fmt.Sprintf(config, "TAP", "_R_.>")
	r.send(3, fmt.Sprintf("LMSG far.$JS.API.STREAM.CREATE.TAP _INBOX.leaf %d\r\n%s\r\n", len(body), body))
	c.run(2)
	if got := r.read(3); !strings.Contains(got, "would capture inboxes") {
		t.Errorf("a leaf node is answered with %q", got)
	}
}
