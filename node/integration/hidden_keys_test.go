package integration

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"weir/model/readrules"
	"weir/node/auth"
	"weir/node/engine"
	"weir/spec/ident"
)

// A bucket that holds no hidden key admits every read, and a session screens only what reaches its own client. So the first two tests store
// the first hidden key later, and have the server copy the deliveries under other subjects.

func TestAHiddenKeyThatIsStoredLaterReachesNoStreamThatTheUserReads(t *testing.T) {
	const newOnly = `,"deliver_policy":"new"`
	reads := map[string]func(r *reading){
		"a waiting pull request": func(r *reading) {
			r.mustAPI(creationOfC("KV_b", "", durablePull+newOnly))
			r.pub(clerkConn, "$JS.API.CONSUMER.MSG.NEXT.KV_b.c", "relay", "10")
		},
		"a waiting +NXT": func(r *reading) {
			r.mustAPI(creationOfC("KV_b", "", durablePull+newOnly))
			r.pub(clerkConn, "$JS.ACK.KV_b.c.1.99.99.1.0", "relay", "+NXT 10")
		},
		"a filter that is denied as a whole": func(r *reading) {
			r.ask("CONSUMER.CREATE.KV_b.c", `{"stream_name":"KV_b","config":{"deliver_subject":"relay","ack_policy":"none",`+
				`"filter_subjects":["$KV.b.open","$KV.b.rpc.timeout"]}}`)
		},
	}

	for name, read := range reads {
		t.Run(name, func(t *testing.T) {
			r := newBucket(t, auth.PermissionsConfig{Subscribe: auth.Rules{Deny: []string{"*.*.rpc.>"}}})
			r.mustAPI("STREAM.CREATE.RELAY", `{"name":"RELAY","subjects":["relay"],"no_ack":true,"subject_transform":{"src":">","dest":"copy.>"}}`)
			r.send(clerkConn, "SUB relay r\r\n") // a consumer sends only to a subject that has a subscriber
			read(r)

			r.subjects = []string{"$KV.b.open", "$KV.b.rpc.timeout"}
			r.fill()
			r.pass(3)
			r.received()
			r.getAll("STREAM.MSG.GET.RELAY")
			if got, _ := r.received(); !slices.Equal(got, r.subjects[:1]) {
				t.Errorf("the relay holds %v", got)
			}
		})
	}
}

func TestAUserWhoTurnsOnDeadLettersGetsNoHiddenKeyAsOne(t *testing.T) {
	r := newBucket(t, auth.PermissionsConfig{Subscribe: auth.Rules{Deny: []string{"*.*.rpc.>"}}})
	const worker = durablePull + `,"deliver_policy":"new","max_deliver":1,"ack_wait":1000000000`
	r.mustAPI(creationOfC("KV_b", "$KV.b.*.*", worker))
	r.consume("KV_b", "$KV.b.*.*", worker+`,"metadata":{"weir.dead_letter_subject":"$KV.b.dead"}`)

	r.subjects = []string{"$KV.b.open.x", "$KV.b.rpc.timeout"}
	r.fill()
	r.send(1, "SUB _INBOX.admin admin\r\n")
	r.pub(1, "$JS.API.CONSUMER.MSG.NEXT.KV_b.c", "_INBOX.admin", "10")
	r.pass(3)

	r.received()
	r.ask("DIRECT.GET.KV_b", `{"seq":1,"batch":10,"next_by_subj":"$KV.b.dead"}`)
	if got, _ := r.received(); !slices.Equal(got, r.subjects[:1]) {
		t.Errorf("the dead letters are those of %v", got)
	}
}

func TestAListOfSubjectsLeavesOutHiddenKeys(t *testing.T) {
	r := newBucket(t, auth.PermissionsConfig{Subscribe: auth.Rules{Deny: []string{"*.*.a.y"}}})
	for request, want := range map[string]string{
		`{"subjects_filter":">"}`:            `"subjects":{"$KV.b.a.x":1,"$KV.b.b.x":1,"$KV.b.b.y":1}`,
		`{"subjects_filter":">","offset":2}`: `"subjects":{"$KV.b.b.y":1}`,
		`{"subjects_filter":"$KV.b.*.y"}`:    `"total":1`,
		`{"subjects_filter":"$KV.b.>"}`:      `"total":3`,
	} {
		r.ask("STREAM.INFO.KV_b", "%s", request)
		if got := r.read(clerkConn); !strings.Contains(got, want) {
			t.Errorf("%s gets %s", request, got)
		}
	}
}

func TestAnAckThatPullsSearchesTheStreamInSlices(t *testing.T) {
	r := newReadingAt(t, smallestScale, false, allowing("s.*.*", "unrelated"), "S", "s", `"s.>"`)
	for i := range 40 {
		r.pub(1, fmt.Sprint("s.c.", i), "", "")
	}
	r.mustAPI("STREAM.UPDATE.S", `{"name":"S","subjects":["unrelated"]}`)
	r.mustAPI(creationOfC("S", "", durablePull))

	r.roundsMax = 6 // enough for a delivery, but not for the search
	r.pub(clerkConn, "$JS.ACK.S.c.1.99.99.1.0", "_INBOX.clerk.answer", "+NXT 4")
	if got, _ := r.received(); len(got) > 0 {
		t.Errorf("the search has ended at once, and the user receives %v", got)
	}
	r.roundsMax = 0
	r.finishSearches()
	if got, _ := r.received(); !slices.Equal(got, r.subjects) {
		t.Errorf("after the search, the user receives %v", got)
	}
}

func TestAGetOfAnAllowedKeyCarriesNoLongList(t *testing.T) {
	const link ident.Conn = 3
	own := strings.TrimSuffix(manyDevices()[0], ">") + "state"
	for _, c := range []struct {
		key, deny string
		whole     bool
	}{{own, "", false}, {"devices.other.state", "", true}, {"devices.*.state", "", true}, {own, "origin.secret", true}} {
		permissions := allowing(manyDevices()...)
		permissions.Subscribe.Deny = strings.Fields(c.deny)
		r := newRig(t, func(config *engine.Config) { config.Auth = usersWith(t, permissions) })
		r.openLeaf(link, `"headers":true,"user":"admin"`)
		r.send(link, "LS+ $JS.edge.API.>\r\n")
		r.open(clerkConn, `"headers":true,"user":"clerk","pass":"p"`)
		r.pub(clerkConn, "$JS.edge.API.DIRECT.GET.S."+c.key, "_INBOX.clerk.answer", "")

		sent := r.read(link)
		if !strings.Contains(sent, readrules.SubscriberField) || len(sent) > readrules.BytesMax != c.whole {
			t.Errorf("with %+v, the request has %d bytes", c, len(sent))
		}
	}
}
