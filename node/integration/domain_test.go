package integration

import (
	"strings"
	"testing"

	"weir/model/jsapi"
	"weir/node/auth"
	"weir/node/broker/exports"
	"weir/node/engine"
)

func TestDomainIsAnotherWayToTheSameStreams(t *testing.T) {
	r := newRig(t, func(c *engine.Config) { c.JetStream.Domain = "hub" })
	r.open(1, `"headers":true,"no_responders":true,"protocol":1`)
	r.send(1, "SUB in.> 1\r\nPING\r\n")
	if got := r.read(1); !strings.Contains(got, `"domain":"hub"`) {
		t.Errorf("INFO: %s", got)
	}
	r.pub(1, "$JS.hub.API.STREAM.CREATE.KV_B", "in.x", `{"name":"KV_B","subjects":["$KV.B.>"]}`)
	if got := r.read(1); !strings.Contains(got, `"did_create":true`) {
		t.Fatalf("create: %s", got)
	}
	r.pub(1, "$JS.hub.API.$KV.B.key", "in.x", "1")
	if got := r.read(1); !strings.Contains(got, `{"stream":"KV_B","domain":"hub","seq":1}`) &&
		!strings.Contains(got, `{"stream":"KV_B","seq":1,"domain":"hub"}`) {
		t.Errorf("put: %s", got)
	}
	r.pub(1, "$JS.API.INFO", "in.x", "")
	if got := r.read(1); !strings.Contains(got, `"domain":"hub"`) || !strings.Contains(got, `"streams":1`) {
		t.Errorf("account info: %s", got)
	}
	r.pub(1, "$JS.leaf.API.INFO", "in.x", "")
	if got := r.read(1); !strings.Contains(got, "NATS/1.0 503") {
		t.Errorf("other domain: %s", got)
	}
	r.pub(1, "$JS.hub.API.DIRECT.GET.NONE", "in.x", `{"seq":1}`)
	if got := r.read(1); !strings.Contains(got, "NATS/1.0 503") {
		t.Errorf("direct get of no stream: %s", got)
	}
}

// TestDomainNamedAPI uses the domain "API", so a subject can still look domain-prefixed after the prefix is stripped.
func TestDomainNamedAPI(t *testing.T) {
	r := newRig(t, func(c *engine.Config) { c.JetStream.Domain = "API" })
	r.open(1, `"headers":true,"no_responders":true,"protocol":1`)
	r.send(1, "SUB in.> 1\r\n")
	r.pub(1, "$JS.API.API.INFO", "in.x", "")
	if got := r.read(1); !strings.Contains(got, `"domain":"API"`) {
		t.Errorf("account info: %s", got)
	}
	r.pub(1, "$JS.API."+strings.Repeat("API.", 200)+"INFO", "in.x", "")
	r.pub(1, "$JS.API.INFO", "in.y", "")
	if got := r.read(1); !strings.Contains(got, "MSG in.y") {
		t.Errorf("after a subject that repeats the domain: %s", got)
	}
}

// newImportRig returns a server of the domain "hub" where the account B has the given service imports from A, which has JetStream and
// exports everything. Connections 1, 2 and 3 are users of A, B and the system account, and listen to "in.>".
func newImportRig(t *testing.T, imports ...exports.Import) *rig {
	for i := range imports {
		imports[i].Kind, imports[i].Account = exports.Service, "A"
	}
	users, err := auth.New(auth.Config{Users: []auth.User{{Name: "a", Account: "A"}, {Name: "b", Account: "B"}, {Name: "sys", Account: "SYS"}}})
	if err != nil {
		t.Fatal(err)
	}

	r := newRig(t, func(c *engine.Config) {
		c.JetStream.Domain, c.SystemAccount, c.Auth, c.Linked = "hub", "SYS", users, true
		c.Accounts = []engine.Account{{Name: "A", JetStream: new(jsapi.Unlimited())}, {Name: "B"}, {Name: "SYS"}}
		c.Shared = []exports.Account{
			{Name: "A", Exports: []exports.Export{
				{Kind: exports.Service, Subject: ">", Responses: exports.Streamed}, {Kind: exports.Service, Subject: "single", Responses: exports.Single},
			}},
			{Name: "B", Imports: imports},
		}
	})
	r.open(1, `"user":"a","headers":true`)
	r.open(2, `"user":"b","headers":true`)
	r.open(3, `"user":"sys","headers":true`)
	r.send(1, "SUB in.> 1\r\nSUB answer 2\r\n")
	r.send(2, "SUB in.> 1\r\n")
	r.send(3, "SUB in.> 1\r\n")
	return r
}

func TestDomainLeadsToImports(t *testing.T) {
	for _, subjects := range [][]string{{"$JS.API.>"}, {"$JS.hub.API.>"}, {"$JS.API.>", "$JS.hub.API.>"}} {
		var imports []exports.Import
		for _, s := range subjects {
			imports = append(imports, exports.Import{Subject: s})
		}
		r := newImportRig(t, imports...)

		r.pub(2, "$JS.hub.API.INFO", "in.x", "")
		if got := r.read(2); strings.Count(got, "account_info_response") != 1 || strings.Contains(got, `"error"`) {
			t.Errorf("with imports of %v, a client gets %q", subjects, got)
		}

		r.openLeaf(7, `"user":"b","headers":true`)
		if got := r.read(7); !strings.Contains(got, "LS+ $JS.hub.API.>") {
			t.Errorf("with imports of %v, a leaf node is told %q", subjects, got)
		}
		r.send(7, "LS+ reply.to\r\nLMSG $JS.hub.API.INFO reply.to 0\r\n\r\n")
		r.sleep(1e6) // the account has had its share of this instant
		if got := r.read(7); strings.Count(got, "account_info_response") != 1 || strings.Contains(got, `"error"`) {
			t.Errorf("with imports of %v, a leaf node gets %q", subjects, got)
		}
	}
}

func TestSystemAccountNamesTheDomain(t *testing.T) {
	r := newImportRig(t)
	r.pub(3, "$JS.hub.API.ACCOUNT.PURGE.A", "in.x", "")
	if got := r.read(3); !strings.Contains(got, `"initiated":true`) {
		t.Errorf("the system account gets %q", got)
	}
	r.pub(2, "$JS.hub.API.ACCOUNT.PURGE.A", "in.x", "")
	if got := r.read(2); strings.Contains(got, `"initiated":true`) {
		t.Errorf("another account gets %q", got)
	}
}

func TestPermissionsCoverTheOwnDomain(t *testing.T) {
	for _, c := range []struct {
		allow, to string
		permitted bool
	}{
		{"$JS.API.>", "$JS.D.API.INFO", true},
		{"$JS.D.API.>", "$JS.D.API.INFO", true},
		{"$KV.B.>", "$JS.D.API.$KV.B.key", true},
		{"$JS.API.>", "$JS.D.API.$KV.B.key", false},
		{"$JS.API.>", "$JS.other.API.INFO", false},
		{"$JS.API.INFO", "$JS.D.API.STREAM.NAMES", false},
		{"$JS.D.API.>", "$JS.API.INFO", false},
	} {
		r := limitedRig(t, c.allow)
		r.pub(2, c.to, "_INBOX.x", "")
		if got := r.read(2); strings.Contains(got, "Permissions Violation") == c.permitted {
			t.Errorf("allowed %s, a request to %s gets %q", c.allow, c.to, got)
		}
	}
}
