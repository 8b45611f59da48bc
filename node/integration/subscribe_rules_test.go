package integration

import (
	"encoding/base64"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"weir/model/consumer"
	"weir/model/subject"
	"weir/node/auth"
	"weir/node/engine"
	"weir/node/event"
	"weir/spec/ident"
	"weir/spec/splitmix"
)

// usersWith returns the unrestricted user admin, and the user clerk with some permissions.
func usersWith(t *testing.T, config auth.PermissionsConfig) *auth.Authenticator {
	t.Helper()
	permissions, err := auth.NewPermissions(config)
	if err != nil {
		t.Fatal(err)
	}
	users, err := auth.New(auth.Config{NoAuthUser: "admin", Users: []auth.User{{Name: "admin"}, {Name: "clerk", Password: "p", Permissions: permissions}}})
	if err != nil {
		t.Fatal(err)
	}
	return users
}

// reading is a server on which an administrator has stored messages, and a clerk tries to read them.
type reading struct {
	*rig
	// stream has the subjects, all of which begin with root. The payload of each message is its subject in angle brackets.
	stream, root string
	subjects     []string
	// overLink is set if the clerk has logged in as a leaf node.
	overLink bool
}

const clerkConn ident.Conn = 2

const clerkSubscriptions = "SUB _INBOX.clerk.answer a\r\nSUB _INBOX.clerk.push p\r\nSUB _INBOX.clerk.archive s\r\nSUB _INBOX.clerk.copy.> c\r\n"

func newReading(t *testing.T, permissions auth.PermissionsConfig, stream, root, captured string) *reading {
	return newReadingAt(t, 0, false, permissions, stream, root, captured)
}

func newReadingAt(t *testing.T, scale consumer.Scale, link bool, permissions auth.PermissionsConfig, stream, root, captured string) *reading {
	r := &reading{stream: stream, root: root, overLink: link}
	r.rig = newRig(t, func(config *engine.Config) {
		config.Auth, config.JetStream.Scale = usersWith(t, permissions), scale
		if link {
			config.Linked, config.JetStream.Domain = true, "hub"
		}
	}).withClient()
	r.mustAPI("STREAM.CREATE."+stream, fmt.Sprintf(`{"name":%q,"subjects":[%s],"allow_direct":true}`, stream, captured))
	for _, tail := range []string{".a.x", ".a.y", ".b.x", ".b.y"} {
		r.subjects = append(r.subjects, root+tail)
	}
	r.fill()
	open := r.open
	if link {
		open = r.openLeaf
	}
	open(clerkConn, `"headers":true,"user":"clerk","pass":"p"`)
	r.send(clerkConn, clerkSubscriptions)
	return r
}

func (r *reading) fill() {
	for _, to := range r.subjects {
		r.pub(1, to, "", "<"+to+">")
	}
}

// ask makes a request as the clerk.
func (r *reading) ask(call, format string, args ...any) {
	r.pub(clerkConn, "$JS.API."+call, "_INBOX.clerk.answer", fmt.Sprintf(format, args...))
}

// finishSearches runs the steps that the reads of these tests take at the smallest scale.
func (r *reading) finishSearches() {
	for range 50 {
		r.wait(int64(time.Millisecond))
	}
}

// creationOfC returns the subject and body of a request that creates the consumer c.
func creationOfC(stream, filter, members string) (call, body string) {
	return "CONSUMER.CREATE." + stream + ".c", fmt.Sprintf(`{"stream_name":%q,"config":{"name":"c","filter_subject":%q,%s}}`, stream, filter, members)
}

func (r *reading) consume(stream, filter, members string) {
	call, body := creationOfC(stream, filter, members)
	r.ask(call, "%s", body)
	r.finishSearches() // or the next request would overtake this one
}

// getAll has the clerk ask for each message of a stream by its sequence.
func (r *reading) getAll(call string) {
	r.finishSearches()
	r.wait(int64(time.Second)) // for the copies
	r.wait(int64(time.Second))
	for seq := range r.subjects {
		r.ask(call, `{"seq":%d}`, seq+1)
	}
}

var (
	plainPayload   = regexp.MustCompile(`<([^<>\s]+)>`)
	encodedPayload = regexp.MustCompile(`"data":"([^"]+)"`)
	listedSubject  = regexp.MustCompile(`"([^"]+\.[ab]\.[xy])":1`)
)

// received returns the original subjects of the messages that the clerk has been shown, and whether anything was refused.
func (r *reading) received() (subjects []string, refused bool) {
	text := r.read(clerkConn)
	for _, match := range encodedPayload.FindAllStringSubmatch(text, -1) {
		decoded, _ := base64.StdEncoding.DecodeString(match[1])
		text += string(decoded)
	}
	for _, match := range slices.Concat(plainPayload.FindAllStringSubmatch(text, -1), listedSubject.FindAllStringSubmatch(text, -1)) {
		subjects = append(subjects, match[1])
	}
	if strings.Contains(text, "MSG _INBOX.clerk.archive ") {
		subjects = r.subjects
	}
	return slices.Compact(slices.Sorted(slices.Values(subjects))), strings.Contains(text, "Permissions Violation")
}

// storedRead is one way to get at stored messages. filter selects among the stream's subjects, and is never empty.
type storedRead struct {
	name string
	run  func(r *reading, filter string)
	// whole is set if the read has to return all that the filter selects, unless it is refused. overhears is set if it makes no request.
	whole, overhears bool
}

const (
	durablePull = `"durable_name":"c","ack_policy":"explicit"`
	orderedPush = `"deliver_subject":"_INBOX.clerk.push","ack_policy":"none","mem_storage":true`
)

func storedReads() []storedRead {
	pull := func(r *reading) { r.ask("CONSUMER.MSG.NEXT."+r.stream+".c", `{"batch":10,"no_wait":true}`) }
	renamedCopy := func(r *reading, filter string) string {
		return fmt.Sprintf(`{"name":"COPY","sources":[{"name":%q,"subject_transforms":[{"src":%q,"dest":"copy.{{wildcard(1)}}.{{wildcard(2)}}"}]}]}`,
			r.stream, filter)
	}
	return []storedRead{
		{name: "get by sequence", run: func(r *reading, _ string) { r.getAll("STREAM.MSG.GET." + r.stream) }},
		{name: "get last", run: func(r *reading, f string) { r.ask("STREAM.MSG.GET."+r.stream, `{"last_by_subj":%q}`, f) }},
		{name: "get next", run: func(r *reading, f string) { r.ask("STREAM.MSG.GET."+r.stream, `{"next_by_subj":%q}`, f) }},
		{name: "direct get by sequence", run: func(r *reading, _ string) { r.getAll("DIRECT.GET." + r.stream) }},
		{name: "direct get by time", run: func(r *reading, _ string) { r.ask("DIRECT.GET."+r.stream, `{"start_time":"2000-01-01T00:00:00Z"}`) }},
		{name: "direct get by subject", run: func(r *reading, f string) { r.ask("DIRECT.GET."+r.stream+"."+f, "") }},
		{name: "batch", whole: true, run: func(r *reading, f string) { r.ask("DIRECT.GET."+r.stream, `{"seq":1,"batch":10,"next_by_subj":%q}`, f) }},
		{name: "batch without a filter", run: func(r *reading, _ string) { r.ask("DIRECT.GET."+r.stream, `{"seq":1,"batch":10}`) }},
		{name: "multi-last", whole: true, run: func(r *reading, f string) { r.ask("DIRECT.GET."+r.stream, `{"multi_last":[%q]}`, f) }},
		{name: "list of subjects", whole: true, run: func(r *reading, f string) { r.ask("STREAM.INFO."+r.stream, `{"subjects_filter":%q}`, f) }},
		{name: "snapshot", run: func(r *reading, _ string) {
			r.ask("STREAM.SNAPSHOT."+r.stream, `{"deliver_subject":"_INBOX.clerk.archive"}`)
		}},
		{name: "get with made-up rules", run: func(r *reading, _ string) {
			hdr := "NATS/1.0\r\nWeir-Reader: +>\r\nWeir-Subscriber: +>\r\n\r\n"
			r.send(clerkConn, fmt.Sprintf("HPUB $JS.API.DIRECT.GET.%s _INBOX.clerk.answer %d %d\r\n%s{\"seq\":1}\r\n", r.stream, len(hdr), len(hdr)+9, hdr))
		}},

		{name: "pull consumer", whole: true, run: func(r *reading, f string) {
			r.consume(r.stream, f, durablePull)
			pull(r)
		}},
		{name: "ordered consumer", whole: true, run: func(r *reading, f string) { r.consume(r.stream, f, orderedPush) }},
		{name: "ordered consumer without a filter", run: func(r *reading, _ string) { r.consume(r.stream, "", orderedPush) }},
		{name: "another user's pull consumer", whole: true, run: func(r *reading, f string) {
			r.mustAPI(creationOfC(r.stream, f, durablePull))
			pull(r)
		}},
		{name: "+NXT", whole: true, run: func(r *reading, f string) {
			r.mustAPI(creationOfC(r.stream, f, durablePull))
			r.pub(clerkConn, "$JS.ACK."+r.stream+".c.1.99.99.1.0", "_INBOX.clerk.answer", "+NXT 10")
		}},
		{name: "another user's push consumer", overhears: true, run: func(r *reading, f string) {
			r.send(clerkConn, "SUB deliveries 2\r\n")
			r.mustAPI(creationOfC(r.stream, f, `"deliver_subject":"deliveries"`))
		}},
		{name: "all inboxes", overhears: true, run: func(r *reading, f string) {
			r.send(clerkConn, "SUB _INBOX.> 2\r\nSUB *.*.* 3\r\n")
			r.pub(1, "$JS.API.DIRECT.GET."+r.stream, "_INBOX.admin.1", fmt.Sprintf(`{"multi_last":[%q]}`, f))
		}},

		{name: "mirror", whole: true, run: func(r *reading, f string) {
			r.ask("STREAM.CREATE.COPY", `{"name":"COPY","mirror":{"name":%q,"filter_subject":%q}}`, r.stream, f)
			r.getAll("STREAM.MSG.GET.COPY")
		}},
		{name: "renaming source", run: func(r *reading, _ string) {
			r.ask("STREAM.CREATE.COPY", "%s", renamedCopy(r, r.root+".*.*"))
			r.getAll("STREAM.MSG.GET.COPY")
		}},
		{name: "another user's mirror", whole: true, run: func(r *reading, f string) {
			r.mustAPI("STREAM.CREATE.COPY", fmt.Sprintf(`{"name":"COPY","mirror":{"name":%q,"filter_subject":%q}}`, r.stream, f))
			r.pass(2)
			r.consume("COPY", "", orderedPush)
		}},
		{name: "another user's renaming source", run: func(r *reading, _ string) {
			r.mustAPI("STREAM.CREATE.COPY", renamedCopy(r, r.root+".*.*"))
			r.getAll("STREAM.MSG.GET.COPY")
		}},
		{name: "the deliveries of another user's renaming source", overhears: true, run: func(r *reading, _ string) {
			r.send(clerkConn, "SUB deliveries 2\r\n")
			r.mustAPI("STREAM.CREATE.COPY", renamedCopy(r, r.root+".*.*"))
			r.pass(2)
			r.mustAPI(creationOfC("COPY", "", `"deliver_subject":"deliveries"`))
		}},
		{name: "republish", run: func(r *reading, _ string) {
			r.ask("STREAM.UPDATE."+r.stream, `{"name":%q,"subjects":["%s.>"],"republish":{"src":">","dest":"_INBOX.clerk.copy.>"}}`, r.stream, r.root)
			r.fill()
		}},
		{name: "get after an update of the subjects", run: func(r *reading, _ string) {
			r.ask("STREAM.UPDATE."+r.stream, `{"name":%q,"subjects":["unrelated"]}`, r.stream)
			r.getAll("STREAM.MSG.GET." + r.stream)
		}},
	}
}

func TestNoReadReturnsWhatTheSubscribeRulesMentionAndDeny(t *testing.T) {
	for _, read := range storedReads() {
		// Without any restriction, the read works. Otherwise, the property would hold for no reason.
		for _, link := range []bool{false, true} {
			free := newReadingAt(t, 0, link, auth.PermissionsConfig{}, "S", "s", `"s.>"`)
			read.run(free, "s.>")
			sent := free.out[clerkConn].String()
			if got, _ := free.received(); len(got) == 0 {
				t.Errorf("%s, over a link: %t: an unrestricted user receives no message, but %q", read.name, link, sent)
			}
		}
	}

	rapid.Check(t, func(draws *rapid.T) {
		reads := storedReads()
		// The draws of rapid favour small numbers, and would neglect most kinds of reads.
		first := splitmix.Mix(rapid.Uint64().Draw(draws, "reads"))
		for i := range uint64(5) {
			read := reads[(first+i)%uint64(len(reads))]
			draws.Logf("the read is: %s", read.name)
			checkStoredRead(t, draws, read)
		}
	})
}

func checkStoredRead(t *testing.T, draws *rapid.T, read storedRead) {
	stream, root := "S", "s"
	if rapid.Bool().Draw(draws, "bucket") {
		stream, root = "KV_b", "$KV.b"
	}
	captured := rapid.SampledFrom([][]string{{root + ".>"}, {root + ".*.*"}, {root + ".a.>", root + ".b.*"}}).Draw(draws, "subjects")
	pattern := rapid.Map(rapid.StringMatching(`\.([ab*]\.[xy*>]|>)`), func(tail string) string { return root + tail })
	entry := rapid.OneOf(pattern, pattern, rapid.Just("events.>"))
	allow, deny := rapid.SliceOfN(entry, 0, 3).Draw(draws, "allow"), rapid.SliceOfN(entry, 0, 2).Draw(draws, "deny")
	filter := pattern.Draw(draws, "filter")

	rules := auth.Rules{Deny: deny}
	if len(allow) > 0 {
		rules.Allow = append([]string{"_INBOX.clerk.>"}, allow...)
	}
	// Neither entries about other subjects nor the scale may change an answer.
	if len(allow) > 0 && rapid.Bool().Draw(draws, "long list") {
		rules.Allow = append(rules.Allow, manyDevices()...)
	}
	scale := rapid.SampledFrom([]consumer.Scale{0, smallestScale}).Draw(draws, "scale")
	link := rapid.Bool().Draw(draws, "link")
	r := newReadingAt(t, scale, link, auth.PermissionsConfig{Subscribe: rules}, stream, root, `"`+strings.Join(captured, `","`)+`"`)
	read.run(r, filter)
	r.finishSearches()
	got, refused := r.received()

	some := func(entries []string, relation func(a, b string) bool, to string) bool {
		return slices.ContainsFunc(entries, func(entry string) bool { return relation(to, entry) })
	}
	// Outside of buckets, a client's list binds by any entry that is not for a bucket.
	mentioned, allowedWhole := !link && stream == "S" && len(allow) > 0, true
	for _, own := range captured {
		denied := some(deny, subject.Overlaps, own)
		mentioned = mentioned || denied || some(allow, subject.Overlaps, own)
		allowedWhole = allowedWhole && !denied && (len(allow) == 0 || some(allow, subject.Subset, own))
	}
	// A transform or an update can reach beyond the stream's subjects, and the rules may mention what it reaches.
	reachesBeyond := captured[0] != root+".>" && (read.name == "republish" || read.name == "renaming source")
	// No list has the new names.
	lacksNewNames := !link && len(allow) > 0 && strings.HasSuffix(read.name, "renaming source")
	if refused && (!mentioned || allowedWhole) && !read.overhears && !reachesBeyond && !lacksNewNames {
		draws.Fatalf("the rules do not restrict the stream, but the read is refused")
	}

	for _, stored := range r.subjects {
		permitted := !some(deny, subject.Matches, stored) && (len(allow) == 0 || some(allow, subject.Matches, stored))
		forbidden, received := mentioned && !permitted, slices.Contains(got, stored)
		narrowed := forbidden && stream == "KV_b" && read.name == "ordered consumer"
		switch {
		case received && forbidden:
			draws.Fatalf("the user has received %s", stored)
		case !received && read.whole && !refused && !narrowed && subject.Matches(stored, filter):
			draws.Fatalf("the read has left out %s without an error", stored)
		case refused && read.whole && some(allow, subject.Subset, filter) && !some(deny, subject.Overlaps, filter):
			draws.Fatalf("the rules allow the filter, but the read is refused")
		}
	}
}

func TestAPublishRuleGrantsTheConsumerThatItNames(t *testing.T) {
	for rule, want := range map[string]int{
		"$JS.API.CONSUMER.MSG.NEXT.S.c": 4, "$JS.API.CONSUMER.*.S.c": 4, "$JS.API.CONSUMER.MSG.NEXT.*.c": 4, "$JS.ACK.S.c.>": 4,
		"$JS.API.CONSUMER.MSG.NEXT.S.other": 0, "$JS.API.CONSUMER.MSG.NEXT.T.c": 0, "$JS.API.CONSUMER.MSG.NEXT.S.*": 0, "$JS.API.*.*.*.c": 0,
	} {
		r := newReading(t, auth.PermissionsConfig{
			Publish: auth.Rules{Allow: []string{"$JS.API.>", rule}}, Subscribe: auth.Rules{Deny: []string{"s.a.>"}},
		}, "S", "s", `"s.>"`)
		r.consume("S", "", durablePull)
		r.ask("CONSUMER.MSG.NEXT.S.c", "10")
		if got, _ := r.received(); len(got) != want {
			t.Errorf("with %s, the worker receives %v", rule, got)
		}
	}
}

func TestAPublishRuleShowsThePushConsumerThatItNames(t *testing.T) {
	r := newReading(t, auth.PermissionsConfig{
		Publish:   auth.Rules{Allow: []string{"$JS.API.CONSUMER.INFO.S.c", "$JS.API.CONSUMER.CREATE.>", "$JS.ACK.>"}},
		Subscribe: auth.Rules{Allow: []string{"_INBOX.>", "deliveries", "s.a.x"}},
	}, "S", "s", `"s.>"`)
	r.mustAPI(creationOfC("S", "", `"deliver_subject":"deliveries"`))
	r.ask("CONSUMER.INFO.S.c", "")
	if got := r.read(clerkConn); !strings.Contains(got, `"deliver_subject":"deliveries"`) {
		t.Errorf("the worker gets %q", got)
	}

	r.consume("S", "", orderedPush)
	if got, refused := r.received(); !refused || len(got) > 0 {
		t.Errorf("the rule lets the worker redirect the consumer, and it receives %v", got)
	}
}

func TestARunningConsumerWithholdsADeniedSubjectThatItsStreamGains(t *testing.T) {
	r := newReading(t, auth.PermissionsConfig{Subscribe: auth.Rules{Deny: []string{"new.secret"}}}, "S", "s", `"s.>"`)
	r.consume("S", "", orderedPush)
	r.received()

	r.mustAPI("STREAM.UPDATE.S", `{"name":"S","subjects":["s.>","new.>"]}`)
	r.subjects = []string{"new.open", "new.secret"}
	r.fill()
	if got, _ := r.received(); !slices.Equal(got, []string{"new.open"}) {
		t.Errorf("the consumer delivers %v", got)
	}
}

func (r *reading) reload(users *auth.Authenticator) {
	r.node.Step(event.Input{Kind: event.Reloaded, Reload: &event.Reload{
		ControlLineBytes: 4096, PayloadBytes: 1 << 20, PendingBytes: 64 << 20, Connections: 100, PingIntervalNanos: 120e9, PingsOut: 2,
		AuthTimeoutNanos: 2e9, Users: users,
	}})
	r.settle()
}

// allowing returns the permissions to subscribe to the clerk's inboxes and to some subjects.
func allowing(subjects ...string) auth.PermissionsConfig {
	return auth.PermissionsConfig{Subscribe: auth.Rules{Allow: append(subjects, "_INBOX.clerk.>")}}
}

func TestARunningConsumerFollowsTheAllowList(t *testing.T) {
	r := newReading(t, allowing("s.>"), "S", "s", `"s.>"`)
	r.consume("S", "", orderedPush)
	r.received()

	named := allowing("s.b.x")
	named.Publish.Allow = []string{"$JS.API.CONSUMER.INFO.S.c"}
	for _, step := range []struct {
		permissions auth.PermissionsConfig
		want        []string
	}{
		{allowing("s.a.>"), r.subjects[:2]}, {allowing("s.b.y"), r.subjects[3:]}, {allowing("s.>"), r.subjects},
		{allowing("events.>"), nil}, {allowing(), r.subjects}, {named, r.subjects},
	} {
		r.reload(usersWith(t, step.permissions))
		r.fill()
		if got, _ := r.received(); !slices.Equal(got, step.want) {
			t.Errorf("with %+v, the consumer delivers %v", step.permissions, got)
		}
	}
}

func TestARunningConsumerWithholdsWhatItsStreamGainsBeyondTheAllowList(t *testing.T) {
	r := newReading(t, allowing("s.>", "new.open"), "S", "s", `"s.>"`)
	log := ""
	r.logged = func(line event.LogLine) { log += line.Text }
	r.consume("S", "", orderedPush)
	r.received()

	r.mustAPI("STREAM.UPDATE.S", `{"name":"S","subjects":["s.>","new.>"]}`)
	r.subjects = []string{"new.open", "new.secret"}
	r.fill()
	if got, _ := r.received(); !slices.Equal(got, []string{"new.open"}) || !strings.Contains(log, "give the consumer a filter") {
		t.Errorf("the consumer delivers %v, and the log says %q", got, log)
	}
}

func TestAnAllowedDeliverSubjectGrantsItsConsumer(t *testing.T) {
	r := newReading(t, allowing("deliveries", "s.a.x"), "S", "s", `"s.>"`)
	r.send(clerkConn, "SUB deliveries 2\r\n")
	r.mustAPI(creationOfC("S", "", `"deliver_subject":"deliveries"`))
	if got, _ := r.received(); !slices.Equal(got, r.subjects) {
		t.Errorf("the worker receives %v", got)
	}
}

func TestAnObserverSeesNoFieldThatASessionHasAdded(t *testing.T) {
	r := newReading(t, allowing("s.a.>"), "S", "s", `"s.>"`)
	const observer ident.Conn = 3
	r.open(observer, `"headers":true`)
	r.send(observer, "SUB > 1\r\n")

	r.ask("DIRECT.GET.S.s.b.x", "")
	hdr := "NATS/1.0\r\nNats-Expected-Last-Msg-Id: 1\r\n\r\n"
	r.send(clerkConn, fmt.Sprintf("HPUB s.a.x %d %[1]d\r\n%s\r\n", len(hdr), hdr))

	got := r.read(observer)
	if !strings.Contains("\n"+got, "\nMSG $JS.API.DIRECT.GET.S.s.b.x") || !strings.Contains(got, hdr) || strings.Contains(got, "Weir-") {
		t.Errorf("the observer gets %q", got)
	}
	if got := r.read(clerkConn); !strings.Contains(got, "widen the subscribe permissions of the user or of its leaf connection") {
		t.Errorf("the refusal has no remedy: %q", got)
	}
}

func TestAReloadDeniesASubjectToARunningConsumer(t *testing.T) {
	r := newReading(t, auth.PermissionsConfig{}, "S", "s", `"s.>"`)
	r.consume("S", "", orderedPush)
	r.received()

	for range 2 { // the second reload changes nothing, and must not undo the first
		r.reload(usersWith(t, auth.PermissionsConfig{Subscribe: auth.Rules{Deny: []string{"s.a.>"}}}))
		r.fill()
		if got, _ := r.received(); !slices.Equal(got, []string{"s.b.x", "s.b.y"}) {
			t.Errorf("the consumer delivers %v", got)
		}
	}
}

func TestADeniedSubjectStaysDeniedWhenItsStreamNoLongerCapturesIt(t *testing.T) {
	r := newReading(t, auth.PermissionsConfig{Subscribe: auth.Rules{Deny: []string{"s.a.x"}}}, "S", "s", `"s.>"`)
	r.mustAPI("STREAM.UPDATE.S", `{"name":"S","subjects":["unrelated"]}`)
	r.getAll("STREAM.MSG.GET.S")
	if got, _ := r.received(); !slices.Equal(got, r.subjects[1:]) {
		t.Errorf("the user receives %v", got)
	}
}

func TestAMirrorOfADeletedStreamIsJudgedByItsMessages(t *testing.T) {
	for allowed, want := range map[string]int{"s.>": 4, "s.*.*": 4, "events.>": 0, "s.a.>": 0, "s.b.y": 0} {
		r := newReading(t, auth.PermissionsConfig{Subscribe: auth.Rules{Allow: []string{"_INBOX.>", allowed}}}, "S", "s", `"s.>"`)
		r.mustAPI("STREAM.CREATE.COPY", `{"name":"COPY","mirror":{"name":"S"}}`)
		r.pass(2)
		r.mustAPI("STREAM.DELETE.S", "")
		r.consume("COPY", "", orderedPush)
		if got, _ := r.received(); len(got) != want {
			t.Errorf("with %s, the user receives %v", allowed, got)
		}
	}
}

func TestSubscribeRulesHoldThroughEveryServer(t *testing.T) {
	users := usersWith(t, auth.PermissionsConfig{Subscribe: auth.Rules{Deny: []string{"s.secret"}}})
	c := newClusterOf(t, 3, func(config *engine.Config) { config.Auth = users })
	c.expect(0, "$JS.API.STREAM.CREATE.S", `{"name":"S","subjects":["s.>"],"allow_direct":true,"num_replicas":3}`, `"created"`)
	c.expect(0, "$JS.API.CONSUMER.CREATE.S.c", `{"stream_name":"S","config":{`+durablePull+`}}`, `"created"`)
	c.expect(0, "s.secret", "hidden", `"seq"`)
	c.expect(0, "s.open", "shown", `"seq"`)

	for i := range c.rigs {
		for _, request := range [][2]string{
			{"$JS.API.DIRECT.GET.S", `{"seq":1}`}, {"$JS.API.CONSUMER.MSG.NEXT.S.c", "1"}, {"$JS.ACK.S.c.1.9.9.1.0", "+NXT"},
			{"$JS.API.STREAM.CREATE.COPY", `{"name":"COPY","mirror":{"name":"S"}}`},
		} {
			if got := c.as("clerk", i, request[0], request[1]); !strings.Contains(got, "may not subscribe to") || !strings.Contains(got, "s.secret") {
				t.Errorf("server %d answers %s with %q", i, request[0], got)
			}
		}
		if got := c.as("clerk", i, "$JS.API.DIRECT.GET.S", `{"seq":2}`); !strings.Contains(got, "shown") {
			t.Errorf("server %d answers an allowed get with %q", i, got)
		}
	}
}
