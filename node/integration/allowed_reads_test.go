package integration

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"weir/model/consumer"
	"weir/model/readrules"
	"weir/node/auth"
	"weir/node/engine"
	"weir/spec/ident"
)

// The tests of subscribe_rules_test.go show that no read returns what the rules deny. These show that the rules refuse nothing else.

// smallestScale has each search take many steps, and nearly all rules exceed their summary.
const smallestScale consumer.Scale = 13

// manyDevices returns entries beyond both bounds of a summary.
func manyDevices() (entries []string) {
	for i := range readrules.EntriesMax + 1 {
		entries = append(entries, fmt.Sprintf("devices.%036d.>", i))
	}
	return entries
}

func TestEachReadWaitsForTheSearchOfTheStoredSubjects(t *testing.T) {
	// The configuration no longer shows the stream's subjects, so only a search of them all can tell whether the rules allow them.
	prepare := func(permissions auth.PermissionsConfig, last string) *reading {
		r := newReadingAt(t, smallestScale, false, permissions, "S", "s", `"s.>"`)
		for i := range 40 {
			r.pub(1, fmt.Sprint("s.c.", i), "", "")
		}
		r.pub(1, last, "", "<"+last+">")
		r.mustAPI("STREAM.UPDATE.S", `{"name":"S","subjects":["unrelated"],"allow_direct":true}`)
		return r
	}

	for _, read := range storedReads()[:17] { // the others make no request, or read another stream
		outcome := func(permissions auth.PermissionsConfig, last string) ([]string, bool) {
			r := prepare(permissions, last)
			read.run(r, "s.>")
			r.finishSearches()
			return r.received()
		}

		want, _ := outcome(auth.PermissionsConfig{}, "s.z.z")
		if got, refused := outcome(allowing("s.*.*", "unrelated"), "s.z.z"); refused || len(got) == 0 || !slices.Equal(got, want) {
			t.Errorf("%s: with all subjects allowed, the user receives %v, and is refused: %t", read.name, got, refused)
		}
		if _, refused := outcome(allowing("s.*.*", "unrelated"), "s.z.z.z"); read.whole && !refused {
			t.Errorf("%s: the last subject is not allowed, and nothing is refused", read.name)
		}
	}
}

func TestAMirrorIsOpenWheneverAllItsSubjectsAreAllowed(t *testing.T) {
	// The user is that of a link. A client would need an entry for s.late even while the stream holds no such message.
	r := newReadingAt(t, 0, true, allowing("s.*.*"), "S", "s", `"s.>"`)
	for i := range 5000 {
		r.pub(1, fmt.Sprint("s.c.", i), "", "")
	}
	r.mustAPI("STREAM.UPDATE.S", `{"name":"S","subjects":["late"],"subject_transform":{"src":"late","dest":"s.late"}}`)
	r.mustAPI(creationOfC("S", "", durablePull))

	expect := func(when string, want bool) {
		t.Helper()
		r.ask("CONSUMER.MSG.NEXT.S.c", `{"batch":1,"no_wait":true}`)
		r.finishSearches()
		if got := r.read(clerkConn); strings.Contains(got, "$JS.ACK.S.c") != want || strings.Contains(got, "Violation") == want {
			t.Errorf("%s, the pull request gets %q", when, got)
		}
	}
	expect("at first", true)
	r.pub(1, "late", "", "")
	expect("after a message that is not allowed", false)
	r.mustAPI("STREAM.PURGE.S", `{"filter":"s.late"}`)
	expect("after the removal of that message", true)
}

// newBucket returns a bucket with the keys a.x, a.y, b.x and b.y.
func newBucket(t *testing.T, permissions auth.PermissionsConfig) *reading {
	return newReading(t, permissions, "KV_b", "$KV.b", `"$KV.b.>"`)
}

const keyWatcher = orderedPush + `,"deliver_policy":"last_per_subject","flow_control":true,"idle_heartbeat":5000000000,"num_replicas":1`

func TestAGenericAllowEntryClosesNoBucket(t *testing.T) {
	for _, read := range storedReads() {
		if !read.whole {
			continue
		}
		r := newBucket(t, allowing("*.*.a.>"))
		read.run(r, "$KV.b.>")
		if got, refused := r.received(); refused || !slices.Equal(got, r.subjects) {
			t.Errorf("%s: the user receives %v, and is refused: %t", read.name, got, refused)
		}
	}
}

func TestAGenericDenyEntryHidesOnlyTheKeysThatItMatches(t *testing.T) {
	permissions := allowing("events.>")
	permissions.Subscribe.Deny = []string{"*.*.b.>"}
	checked := allowing("$KV.b.>")
	checked.Subscribe.Deny, checked.CheckReads = permissions.Subscribe.Deny, true

	for _, permissions := range []auth.PermissionsConfig{permissions, checked, {Subscribe: auth.Rules{Deny: []string{"$KV.b.b.>"}}}} {
		r := newBucket(t, permissions)
		r.consume("KV_b", "$KV.b.>", keyWatcher)
		r.subjects = []string{"$KV.b.b.z", "$KV.b.c"}
		r.fill()

		// Libraries end a list at the pending count 0, and start over at a gap in the consumer sequence.
		var got []string
		for _, m := range r.messages(clerkConn) {
			if ack := strings.Split(m.reply, "."); len(ack) > 4 {
				got = append(got, fmt.Sprint(m.subject, " ", ack[len(ack)-3], " ", ack[len(ack)-1]))
			}
		}
		if want := []string{"$KV.b.a.x 1 1", "$KV.b.a.y 2 0", "$KV.b.c 3 0"}; !slices.Equal(got, want) {
			t.Errorf("with %+v, the watcher gets %q", permissions, got)
		}
	}

	for _, read := range storedReads() {
		r := newBucket(t, permissions)
		read.run(r, "$KV.b.>")
		got, _ := r.received()
		isOwn := slices.Contains([]string{"get by sequence", "direct get by sequence", "pull consumer", "ordered consumer without a filter"}, read.name)
		if slices.ContainsFunc(got, func(key string) bool { return strings.HasPrefix(key, "$KV.b.b.") }) || isOwn && len(got) != 2 {
			t.Errorf("%s: the user receives %v", read.name, got)
		}
	}
}

func TestAListOfFiltersThatIsNarrowedToOneStaysAList(t *testing.T) {
	r := newBucket(t, auth.PermissionsConfig{Subscribe: auth.Rules{Deny: []string{"$KV.b.b.>"}}})
	r.ask("CONSUMER.CREATE.KV_b.c", `{"stream_name":"KV_b","config":{"filter_subjects":["$KV.b.a.x","$KV.b.b.x"],%s}}`, keyWatcher)
	if got := r.read(clerkConn); !strings.Contains(got, `"filter_subjects":["$KV.b.a.x"]`) {
		t.Errorf("the watcher gets %q", got)
	}
}

func TestAGenericDenyEntryThatMatchesNoKeyRefusesNoRead(t *testing.T) {
	for _, read := range storedReads()[:17] {
		free := newBucket(t, auth.PermissionsConfig{})
		read.run(free, "$KV.b.>")
		want, _ := free.received()

		r := newBucket(t, auth.PermissionsConfig{Subscribe: auth.Rules{Deny: []string{"*.*.rpc.>"}}})
		read.run(r, "$KV.b.>")
		if got, refused := r.received(); refused || !slices.Equal(got, want) {
			t.Errorf("%s: the user receives %v, and is refused: %t", read.name, got, refused)
		}
	}
}

func TestOnlyAUsersOwnConsumerLeavesOutItsHiddenKeys(t *testing.T) {
	for isOwn, pending := range map[bool]string{true: `"num_pending":4`, false: `"num_pending":5`} {
		r := newBucket(t, auth.PermissionsConfig{Subscribe: auth.Rules{Deny: []string{"*.*.rpc.>"}}})
		if !isOwn {
			r.mustAPI(creationOfC("KV_b", "", durablePull))
		}
		r.consume("KV_b", "", durablePull)
		r.consume("KV_b", "", durablePull)
		if _, refused := r.received(); refused {
			t.Errorf("the declaration is refused, of an own consumer: %t", isOwn)
		}

		r.pub(1, "$KV.b.rpc.timeout", "", "")
		r.restart()
		r.withClient()
		if got := r.mustAPI("CONSUMER.INFO.KV_b.c", ""); !strings.Contains(got, pending) {
			t.Errorf("want %s, but the consumer is %s", pending, got)
		}
	}
}

func TestOnlyACheckedUserMissesConsumersInLists(t *testing.T) {
	for _, checksReads := range []bool{false, true} {
		permissions := allowing("s.a.>")
		permissions.CheckReads = checksReads
		r := newReading(t, permissions, "S", "s", `"s.>"`)
		r.mustAPI(creationOfC("S", "", durablePull))

		for _, call := range []string{"CONSUMER.LIST.S", "CONSUMER.INFO.S.c"} {
			r.ask(call, "")
			if got := r.read(clerkConn); strings.Contains(got, `"num_pending":4`) == checksReads {
				t.Errorf("with check_reads %t, %s gets %q", checksReads, call, got)
			}
		}
	}
}

func TestAPublishRuleGrantsTheKeysThatItNames(t *testing.T) {
	for rule, want := range map[string]int{
		"$JS.API.DIRECT.GET.KV_b.$KV.b.b.>": 2, "$JS.hub.API.DIRECT.GET.*.$KV.b.b.x": 1, "$JS.API.CONSUMER.CREATE.KV_b.*.$KV.b.b.>": 2,
		"$JS.API.CONSUMER.*.KV_b.*.$KV.b.b.>": 2,
		"$JS.API.DIRECT.GET.KV_b.$KV.b.>":     0, "$JS.API.DIRECT.GET.KV_b.$KV.b.*.*": 0, "$JS.API.DIRECT.GET.KV_b.>": 0,
		"$JS.API.DIRECT.GET.KV_c.$KV.b.b.>": 0, "$JS.API.*.*.*.$KV.b.b.>": 0,
	} {
		permissions := allowing("$KV.b.own.>")
		permissions.Publish.Allow = []string{"$JS.API.>", rule}
		for _, read := range []func(r *reading){
			func(r *reading) { r.getAll("DIRECT.GET.KV_b") },
			func(r *reading) { r.consume("KV_b", "$KV.b.>", keyWatcher) },
		} {
			r := newBucket(t, permissions)
			read(r)
			if got, _ := r.received(); !slices.Equal(got, r.subjects[2:2+want]) {
				t.Errorf("with %s, the user receives %v", rule, got)
			}
		}
	}
}

func TestARequestGetsTheSameAnswerThroughEveryServer(t *testing.T) {
	devices := manyDevices()
	own := strings.TrimSuffix(devices[0], ">") + "state"
	permissions := auth.PermissionsConfig{
		Subscribe: auth.Rules{Allow: append(devices, "_INBOX.>", "*.*.rpc.>", "$KV.c.own")},
		Publish:   auth.Rules{Allow: []string{"$JS.API.>", "$JS.API.DIRECT.GET.KV_c.$KV.c.shared"}},
	}
	reads := map[string][2]string{"D": {"devices.>", own}, "KV_b": {"$KV.b.>", "$KV.b.colour"}, "KV_c": {"$KV.c.>", "$KV.c.shared"}}

	users := usersWith(t, permissions)
	c := newClusterOf(t, 3, func(config *engine.Config) { config.Auth = users })
	for _, stream := range []string{"D", "KV_b", "KV_c"} {
		captured, key := reads[stream][0], reads[stream][1]
		c.expect(0, "$JS.API.STREAM.CREATE."+stream, fmt.Sprintf(`{"name":%q,"subjects":[%q],"allow_direct":true}`, stream, captured), `"created"`)
		c.expect(0, key, "shown", `"seq"`)

		for i := range c.rigs {
			got := c.as("clerk", i, "$JS.API.DIRECT.GET."+stream+"."+key, "")
			if !strings.Contains(got, "shown") || strings.Contains(got, "Violation") {
				t.Errorf("server %d answers a get from %s with %q", i, stream, got)
			}
		}
	}
}

func TestALinkCarriesTheWholeRulesIfTheyFit(t *testing.T) {
	const link ident.Conn = 3
	for payloadBytes, fields := range map[int]int{1 << 20: 2, readrules.BytesMax: 1} {
		r := newRig(t, func(config *engine.Config) {
			config.Auth, config.Limits.PayloadBytes = usersWith(t, allowing(manyDevices()...)), payloadBytes
		})
		r.openLeaf(link, `"headers":true,"user":"admin"`)
		r.send(link, "LS+ $JS.edge.API.>\r\n")
		r.open(clerkConn, `"headers":true,"user":"clerk","pass":"p"`)
		r.pub(clerkConn, "$JS.edge.API.DIRECT.GET.S", "_INBOX.clerk.answer", `{"seq":1}`)

		if got := strings.Count(r.read(link), readrules.SubscriberField); got != fields {
			t.Errorf("with a max_payload of %d, the request has %d fields with rules", payloadBytes, got)
		}
	}
}

func TestTheRulesOfAllUsersOfARequestApply(t *testing.T) {
	r := newReading(t, auth.PermissionsConfig{}, "S", "s", `"s.>"`)
	get := func(users ...string) ([]string, bool) {
		hdr := "NATS/1.0\r\n" + readrules.SubscriberField + ": " + strings.Join(users, "\r\n"+readrules.SubscriberField+": ") + "\r\n\r\n"
		for seq := range r.subjects {
			r.send(clerkConn, fmt.Sprintf("HPUB $JS.API.DIRECT.GET.S _INBOX.clerk.answer %d %d\r\n%s{\"seq\":%d}\r\n", len(hdr), len(hdr)+9, hdr, seq+1))
		}
		return r.received()
	}

	if got, _ := get("+s.a.>", "+events.>", "+> -s.*.y"); !slices.Equal(got, []string{"s.a.x"}) {
		t.Errorf("the user receives %v", got)
	}
	if got, refused := get(slices.Repeat([]string{"+s.>"}, readrules.UsersMax+1)...); !refused || len(got) > 0 {
		t.Errorf("with too many users, the request gets %v", got)
	}
}
