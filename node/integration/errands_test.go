package integration

import (
	"fmt"
	"strings"
	"testing"

	"weir/node/auth"
	"weir/node/broker/exports"
	"weir/node/engine"
	"weir/spec/ident"
)

// limitedRig returns a rig with an administrator and a user of one account. The user may use inboxes and the given subjects.
func limitedRig(t *testing.T, publish ...string) *rig { return limitedRigWith(t, nil, publish...) }

// limitedRigWith is a limitedRig whose account has mappings.
func limitedRigWith(t *testing.T, mappings []exports.Mapping, publish ...string) *rig {
	permissions, err := auth.NewPermissions(auth.PermissionsConfig{Publish: auth.Rules{Allow: publish}, Subscribe: auth.Rules{Allow: []string{"_INBOX.>"}}})
	if err != nil {
		t.Fatal(err)
	}
	r := newRig(t, func(c *engine.Config) {
		c.JetStream.Domain, c.Linked = "D", true
		if len(mappings) > 0 {
			c.Shared = []exports.Account{{Name: "$G", Mappings: mappings}}
		}
		if c.Auth, err = auth.New(auth.Config{Users: []auth.User{{Name: "admin"}, {Name: "user", Permissions: permissions}}}); err != nil {
			t.Fatal(err)
		}
	})
	r.open(1, `"user":"admin","headers":true`)
	r.send(1, "SUB answer 1\r\nSUB chunks 2\r\n")
	r.open(2, `"user":"user","headers":true`)
	return r
}

// TestArchivesDeliverNowhereElse restores a push consumer that delivers to a subject on which the client may not publish.
func TestArchivesDeliverNowhereElse(t *testing.T) {
	r := limitedRig(t, "$JS.API.STREAM.RESTORE.*", "$JS.SNAPSHOT.RESTORE.>")
	config := `{"name":"S","subjects":["s"]}`
	r.api("STREAM.CREATE.S", config)
	r.pub(1, "s", "", "x")
	r.api("CONSUMER.CREATE.S.p", `{"stream_name":"S","config":{"name":"p","ack_policy":"none","deliver_subject":"danger"}}`)
	data, _ := r.backup("S", nil)
	r.api("STREAM.DELETE.S", "")
	r.open(3, `"user":"admin"`)
	r.send(3, "SUB danger 1\r\n")
	r.send(2, "SUB _INBOX.> 1\r\n")
	r.pub(2, "$JS.API.STREAM.RESTORE.S", "_INBOX.x", `{"config":`+config+`}`)
	begun := r.read(2)
	_, to, found := strings.Cut(begun, `"deliver_subject":"`)
	if !found {
		t.Fatalf("the restore does not begin: %q", begun)
	}
	to = to[:strings.IndexByte(to, '"')]
	r.pub(2, to, "_INBOX.x", string(data))
	r.pub(2, to, "_INBOX.x", "")
	if told := r.read(2); !strings.Contains(told, "you may not publish to every subject") {
		t.Errorf("the client is told %q", told)
	}
	if got := r.read(3); got != "" {
		t.Errorf("delivered: %q", got)
	}
	if answer := r.restore(config, data); answer["error"] != nil { // an administrator may
		t.Errorf("restore: %v", answer)
	}
	if r.read(3) == "" {
		t.Error("the consumer of the restored stream delivers nothing")
	}
}

// TestUsersCannotEndSchedulesOfOthers ends a schedule on a subject to which the client may not publish.
func TestUsersCannotEndSchedulesOfOthers(t *testing.T) {
	r := limitedRig(t, "way.>")
	r.api("STREAM.CREATE.S", `{"name":"S","subjects":["way.>","other.>"],"allow_msg_schedules":true,"allow_rollup_hdrs":true}`)
	publish := func(conn ident.Conn, to, fields string) {
		hdr := "NATS/1.0\r\n" + fields + "\r\n\r\n"
		r.send(conn, fmt.Sprintf("HPUB %s _INBOX.x %d %d\r\n%s\r\n", to, len(hdr), len(hdr), hdr))
	}
	publish(1, "other.s", "Nats-Schedule: @every 1h\r\nNats-Schedule-Target: other.t")
	end := "Nats-Scheduler: other.s\r\nNats-Schedule-Next: purge"
	for _, c := range []struct {
		conn ident.Conn
		want string
	}{{2, "1"}, {1, "0"}} {
		publish(c.conn, "way.x", "Nats-Scheduler: \r\n"+end) // of repeated fields the first counts, an empty one too
		publish(c.conn, "way.x", end)
		answer := r.api("STREAM.INFO.S", `{"subjects_filter":"other.s"}`)
		if state, _ := answer["state"].(map[string]any); (state["subjects"] != nil) != (c.want == "1") {
			t.Errorf("after client %d has tried: %v", c.conn, answer)
		}
	}
}

// TestExternalSourcesNeedPermission creates streams that copy one of another account or domain.
func TestExternalSourcesNeedPermission(t *testing.T) {
	for i, allowed := range []string{"other", "abroad.CONSUMER.CREATE.O.>"} {
		r := limitedRig(t, "$JS.API.STREAM.CREATE.*", allowed)
		r.send(1, "SUB abroad.> 3\r\n")
		r.pub(2, "$JS.API.STREAM.CREATE.M", "", `{"name":"M","mirror":{"name":"O","external":{"api":"abroad"}}}`)
		r.pub(2, "$JS.API.STREAM.CREATE.S", "", `{"name":"S","subjects":["s"],"sources":[{"name":"O","external":{"api":"abroad"}}]}`)
		if asked := strings.Count(r.read(1), "MSG abroad.CONSUMER.CREATE.O "); asked != 2*i {
			t.Errorf("who may publish to %s has the server ask %d times", allowed, asked)
		}
	}
}

// TestSourcingConsumersNeedPermission has a client that may only reset one external consumer try for more.
func TestSourcingConsumersNeedPermission(t *testing.T) {
	const origin = `"name":"O","external":{"api":"abroad"}`
	const consumer = `"consumer":{"name":"c","deliver_subject":"_INBOX.c"}`
	for fields, allowed := range map[string]bool{
		`"mirror":{` + origin + `,` + consumer + `}`:                                   true,
		`"mirror":{` + origin + `,"consumer":{"name":"c","deliver_subject":"secret"}}`: false,
		`"mirror":{` + origin + `,` + consumer + `,"consumer":null}`:                   false,
		`"mirror":{` + consumer + `},"mirror":null,"mirror":{` + origin + `}`:          false,
		`"sources":[{` + consumer + `}],"sources":[null],"sources":[{` + origin + `}]`: false,
	} {
		r := limitedRig(t, "$JS.API.STREAM.CREATE.*", "abroad.CONSUMER.RESET.O.c")
		r.send(1, "SUB abroad.> 3\r\n")
		r.pub(2, "$JS.API.STREAM.CREATE.M", "", `{"name":"M",`+fields+`}`)
		if asked := r.read(1); (asked != "") != allowed {
			t.Errorf("%s: the server publishes %.50q", fields, asked)
		}
	}
}

// TestMappingsLeadPastNoPermissions uses the API through mapped subjects. Messages that the server publishes on the client's behalf are
// still subject to its permissions.
func TestMappingsLeadPastNoPermissions(t *testing.T) {
	r := limitedRigWith(t, []exports.Mapping{{Subject: "streams.>", Destinations: []exports.Destination{{Subject: "$JS.API.>", Weight: 100}}}}, "$JS.API.>")
	r.send(1, "SUB danger 3\r\n")
	r.send(2, "SUB _INBOX.x 1\r\nSUB _INBOX.y 2\r\n")
	r.api("STREAM.CREATE.S", `{"name":"S","subjects":["s"]}`)
	r.pub(1, "s", "", "x")
	for _, request := range [][3]string{
		{"CONSUMER.CREATE.S.p", "_INBOX.x", `{"stream_name":"S","config":{"name":"p","ack_policy":"none","deliver_subject":"danger"}}`},
		{"INFO", "danger", ""},
	} {
		r.pub(2, "streams."+request[0], request[1], request[2])
		if told, got := r.read(2), r.read(1); !strings.Contains(told, "Permissions Violation") || got != "" {
			t.Errorf("%s: the client is told %q, and published is %q", request[0], told, got)
		}
	}
	r.pub(2, "streams.CONSUMER.CREATE.S.p", "_INBOX.x",
		`{"stream_name":"S","config":{"name":"p","ack_policy":"none","deliver_subject":"_INBOX.y"}}`)
	if got := r.read(2); !strings.Contains(got, "MSG s 2 ") {
		t.Errorf("what is permitted: %q", got)
	}
}

// TestSchedulesCopyNothingThatTheirClientMayNotRead schedules copies of a message on a subject that the client may not subscribe to.
func TestSchedulesCopyNothingThatTheirClientMayNotRead(t *testing.T) {
	r := limitedRig(t, "_INBOX.>")
	r.api("STREAM.CREATE.S", `{"name":"S","subjects":["_INBOX.s.>","secret"],"allow_msg_schedules":true,"allow_rollup_hdrs":true}`)
	for _, source := range []string{"secret", "_INBOX.s.source"} {
		hdr := "NATS/1.0\r\nNats-Schedule: @every 1h\r\nNats-Schedule-Target: _INBOX.s.t\r\nNats-Schedule-Source: " + source + "\r\n\r\n"
		r.send(2, fmt.Sprintf("HPUB _INBOX.s.x %d %d\r\n%s\r\n", len(hdr), len(hdr), hdr))
		refused := strings.Contains(r.read(2), `Permissions Violation for Subscription to "secret"`)
		answer := r.api("STREAM.INFO.S", `{"subjects_filter":"_INBOX.s.x"}`)
		if state, _ := answer["state"].(map[string]any); refused != (source == "secret") || (state["subjects"] != nil) == refused {
			t.Errorf("a schedule that copies %s: refused %v, %v", source, refused, answer)
		}
	}
}

// TestConfigurationsHideNoTargets tries every way in which a configuration can name a target subject to which the client may not publish.
func TestConfigurationsHideNoTargets(t *testing.T) {
	const (
		consumer = "CONSUMER.CREATE.S.p"
		stream   = "STREAM.CREATE.N"
		push     = `{"stream_name":"S","config":{"name":"p","ack_policy":"none","deliver_subject":"danger.x"}}`
	)
	republish := func(to string) string {
		return `{"name":"N","subjects":["n.*"],"republish":{"src":"n.*","dest":"` + to + `"}}`
	}
	for _, c := range []struct{ name, to, body string }{
		{"plain", consumer, push},
		{"with a second value", consumer, push + " {}"},
		{"in the second value", consumer, `{"stream_name":"S"}` + push},
		{"behind a value of another type", consumer, `{"stream_name":"S","config":{"name":"p","ack_policy":"none","deliver_subject":"_INBOX.x"}}[]` + push},
		{"in other letters", consumer, strings.Replace(push, "deliver", "DELIVER", 1)},
		{"escaped", consumer, strings.Replace(push, "danger", `\u0064anger`, 1)},
		{"repeated", consumer, strings.Replace(push, `"ack_policy"`, `"deliver_subject":"_INBOX.x","ack_policy"`, 1)},
		{"dead letters", consumer, `{"stream_name":"S","config":{"name":"p","metadata":{"weir.dead_letter_subject":"danger.x"}}}`},
		{"republished", stream, republish("danger.$1")},
		{"republished to a token that is split", stream, republish("{{split(1,-)}}")},
		{"republished to a token that is cut", stream, republish("{{splitFromLeft(1,6)}}")},
		{"republished to a numbered wildcard with a sign", stream, republish("fine.$+1")},
		{"copied from our own domain", stream,
			`{"name":"N","sources":[{"name":"S","external":{"api":"$JS.D.API","deliver":"danger"}}]}`},
	} {
		r := limitedRig(t, "$JS.API.>", "$JS.D.API.>", "n.>", "fine.a", "fine.$+1", "*")
		r.api("STREAM.CREATE.S", `{"name":"S","subjects":["s"]}`)
		r.send(1, "SUB danger.> 3\r\nSUB fine.* 4\r\n")
		r.pub(2, "$JS.API."+c.to, "", c.body)
		told := r.read(2)
		r.pub(1, "s", "", "x")
		for _, to := range []string{"n.danger-x", "n.dangerx", "n.b"} {
			r.pub(1, to, "", "x")
		}
		r.sleep(3e9)
		if got := r.read(1); !strings.Contains(told, "Permissions Violation") || strings.Contains(got, "MSG") {
			t.Errorf("%s: the client is told %q, and published is %q", c.name, told, got)
		}
	}
}

// TestRepliesLeadPastNoPermissions names a forbidden subject as the reply of a request, which a responder then publishes to. With
// allow_responses a user can be its own responder.
func TestRepliesLeadPastNoPermissions(t *testing.T) {
	for _, c := range []struct {
		responses *auth.Responses
		reply     string
		refused   bool
	}{
		{nil, "$JS.API.STREAM.DELETE.S", true}, {nil, "S", true}, {nil, "plain", false},
		{&auth.DefaultResponses, "$JS.API.STREAM.DELETE.S", true}, {&auth.DefaultResponses, "plain", false},
		{&auth.DefaultResponses, "_INBOX.of.another", false}, {&auth.DefaultResponses, "own", false}, {&auth.DefaultResponses, "passed", false},
	} {
		permissions, err := auth.NewPermissions(auth.PermissionsConfig{
			Publish: auth.Rules{Allow: []string{"service"}}, Subscribe: auth.Rules{Allow: []string{"service", "own"}}, Responses: c.responses,
		})
		if err != nil {
			t.Fatal(err)
		}
		r := newRig(t, func(c *engine.Config) {
			if c.Auth, err = auth.New(auth.Config{Users: []auth.User{{Name: "admin"}, {Name: "user", Permissions: permissions}}}); err != nil {
				t.Fatal(err)
			}
		})
		r.open(1, `"user":"admin"`)
		r.open(2, `"user":"user"`)
		r.pub(1, "$JS.API.STREAM.CREATE.S", "", `{"name":"S"}`)
		r.send(2, "SUB service 1\r\nSUB own 2\r\n")
		r.pub(1, "service", "passed", "")
		r.pub(2, "service", c.reply, "")
		if got := r.read(2); strings.Contains(got, "Publish with Reply") != c.refused {
			t.Errorf("responses %v, reply %s: %q", c.responses, c.reply, got)
		}
	}
}

func TestWatcherDoesNotStopTheRestoreOfALimitedClient(t *testing.T) {
	r := limitedRig(t, "$JS.API.STREAM.RESTORE.*", "$JS.SNAPSHOT.RESTORE.>")
	r.api("STREAM.CREATE.S", `{"name":"S"}`)
	r.api("CONSUMER.CREATE.S.w", `{"stream_name":"S","config":{"name":"w","ack_policy":"none","deliver_subject":"watch","mem_storage":true}}`)
	data, _ := r.backup("S", nil)
	r.api("STREAM.DELETE.S", "")

	r.send(2, "SUB _INBOX.> 1\r\n")
	r.pub(2, "$JS.API.STREAM.RESTORE.S", "_INBOX.x", `{"config":{"name":"S"}}`)
	_, to, _ := strings.Cut(r.read(2), `"deliver_subject":"`)
	to, _, _ = strings.Cut(to, `"`)
	r.pub(2, to, "_INBOX.x", string(data))
	r.pub(2, to, "_INBOX.x", "")
	if told := r.read(2); !strings.Contains(told, `"consumer_count":0`) {
		t.Errorf("the client is told %q", told)
	}
}
