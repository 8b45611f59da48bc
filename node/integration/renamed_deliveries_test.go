package integration

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"weir/model/jsapi"
	"weir/node/auth"
	"weir/node/engine"
)

// A stream stores a delivery that it captures under the delivery's own subject, which no configuration shows. In these tests, the clerk is
// denied s.b.>, and an administrator's consumer delivers all of the stream S to the subject "relay".

const (
	capturesRelay = `"subjects":["relay"],"no_ack":true`
	renamesAll    = `"subject_transform":{"src":">","dest":"copy.>"}`
	recordsDenied = `"weir.hidden_subjects":"s.b.\u003e"`
)

func newRelaying(t *testing.T) *reading {
	r := newReading(t, auth.PermissionsConfig{Subscribe: auth.Rules{Deny: []string{"s.b.>"}}}, "S", "s", `"s.>"`)
	r.send(clerkConn, "SUB copy.> copies\r\n")
	return r
}

// configure has the clerk create or update a stream, and returns the answer, which must be no error.
func (r *reading) configure(verb, stream, members string) string {
	r.t.Helper()
	r.ask("STREAM."+verb+"."+stream, `{"name":%q,%s}`, stream, members)
	r.finishSearches()
	answer := r.read(clerkConn)
	if !strings.Contains(answer, `"created"`) {
		r.t.Fatalf("%s of %s gets %s", verb, stream, answer)
	}
	return answer
}

// relayed starts the deliveries, and returns those that the clerk then gets from the stream COPY or from republish.
func (r *reading) relayed() []string {
	r.send(1, "SUB relay r\r\n") // a consumer sends only to a subject that has a subscriber
	r.mustAPI(creationOfC("S", "", `"deliver_subject":"relay","ack_policy":"none"`))
	r.getAll("STREAM.MSG.GET.COPY")
	got, _ := r.received()
	return got
}

func TestAUsersStreamRenamesNoDeliveryThatTheUserIsDenied(t *testing.T) {
	create := func(members string) func(*reading) {
		return func(r *reading) { r.configure("CREATE", "COPY", members) }
	}
	update := func(before, after string) func(*reading) {
		return func(r *reading) {
			r.configure("CREATE", "COPY", before)
			r.configure("UPDATE", "COPY", after)
		}
	}
	copyRelay := func(members string) func(*reading) {
		return func(r *reading) {
			r.configure("CREATE", "RELAY", capturesRelay)
			r.configure("CREATE", "COPY", members)
		}
	}
	const renaming, republishesAll = capturesRelay + "," + renamesAll, `"republish":{"src":">","dest":"copy.>"}`

	for name, prepare := range map[string]func(*reading){
		"a transform":                       create(renaming),
		"a transform that names the origin": create(capturesRelay + `,"subject_transform":{"src":"s.>","dest":"copy.>"}`),
		"republish":                         create(capturesRelay + "," + republishesAll),
		"an update that adds a transform":   update(capturesRelay, renaming),
		"an update that leaves out the key": update(renaming, renaming+`,"description":"new"`),
		"an update that empties the key":    update(renaming, renaming+`,"metadata":{"weir.hidden_subjects":""}`),
		"a source and a transform":          copyRelay(`"sources":[{"name":"RELAY"}],` + renamesAll),
		"a mirror that republishes":         copyRelay(`"mirror":{"name":"RELAY"},` + republishesAll),
		"an update that adds the subject": func(r *reading) {
			r.mustAPI("STREAM.CREATE.COPY", `{"name":"COPY","subjects":["other"],`+renamesAll+`}`)
			r.configure("UPDATE", "COPY", `"subjects":["other","relay"],"no_ack":true,`+renamesAll)
		},
		"an update by an administrator": func(r *reading) {
			r.configure("CREATE", "COPY", renaming)
			r.mustAPI("STREAM.UPDATE.COPY", `{"name":"COPY","description":"new",`+renaming+`}`)
			r.restart()
			r.withClient()
			r.open(clerkConn, `"headers":true,"user":"clerk","pass":"p"`)
			r.send(clerkConn, "SUB _INBOX.clerk.answer a\r\n")
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRelaying(t)
			prepare(r)
			if got := r.relayed(); !slices.Equal(got, r.subjects[:2]) {
				t.Errorf("the user receives %v", got)
			}
			if got := r.mustAPI("STREAM.INFO.COPY", `{"subjects_filter":"s.b.>"}`); !strings.Contains(got, `"subjects":{"s.b.x":1,"s.b.y":1}`) {
				t.Errorf("the denied messages are not stored under their own subjects: %s", got)
			}
		})
	}
}

func TestAUsersSourceMayNotRenameWhatItsOriginCouldCapture(t *testing.T) {
	r := newRelaying(t)
	r.configure("CREATE", "RELAY", capturesRelay)
	r.ask("STREAM.CREATE.COPY", `{"name":"COPY","sources":[{"name":"RELAY","subject_transforms":[{"src":">","dest":"copy.>"}]}]}`)
	if _, refused := r.received(); !refused {
		t.Error("the source is accepted")
	}
}

func TestARestoredStreamRecordsTheDenyRulesOfItsUser(t *testing.T) {
	r := newRelaying(t)
	r.mustAPI("STREAM.CREATE.COPY", `{"name":"COPY",`+capturesRelay+`}`)
	r.send(1, "SUB chunks chunks\r\n")
	archive, _ := r.backup("COPY", func() {})
	r.mustAPI("STREAM.DELETE.COPY", "")

	r.ask("STREAM.RESTORE.COPY", `{"config":{"name":"COPY",%s,%s},"state":{}}`, capturesRelay, renamesAll)
	r.finishSearches()
	_, to, _ := strings.Cut(r.read(clerkConn), `"deliver_subject":"`)
	to, _, _ = strings.Cut(to, `"`)
	for _, chunk := range []string{string(archive), ""} {
		r.pub(clerkConn, to, "_INBOX.clerk.answer", chunk)
		r.finishSearches()
	}
	if got := r.relayed(); !slices.Equal(got, r.subjects[:2]) {
		t.Errorf("the user receives %v", got)
	}
}

func TestAnAdministratorsStreamRenamesEveryDelivery(t *testing.T) {
	r := newRelaying(t)
	r.mustAPI("STREAM.CREATE.COPY", `{"name":"COPY",`+capturesRelay+","+renamesAll+`}`)
	for _, verb := range []string{"CREATE", "UPDATE"} { // as an application does at each start
		r.configure(verb, "COPY", capturesRelay+","+renamesAll)
	}
	if got := r.relayed(); !slices.Equal(got, r.subjects) {
		t.Errorf("the user receives %v", got)
	}
}

func TestAUsersRepublishLeavesTheTransformOfAnAdministratorAlone(t *testing.T) {
	r := newRelaying(t)
	const copies = `"sources":[{"name":"S"}],"subject_transform":{"src":"s.>","dest":"copy.>"}`
	r.mustAPI("STREAM.CREATE.COPY", `{"name":"COPY",`+copies+`}`)
	if got := r.configure("UPDATE", "COPY", copies+`,"republish":{"src":"copy.a.>","dest":"news.>"}`); strings.Contains(got, jsapi.MetadataHidden) {
		t.Errorf("the stream no longer renames all of its source: %s", got)
	}
}

func TestAUsersStreamRepublishesAllOfItsOwnSubjects(t *testing.T) {
	r := newRelaying(t)
	r.mustAPI("STREAM.DELETE.S", "")
	const republishing = `"no_ack":true,"republish":{"src":">","dest":"copy.all.>"}`
	const orders = `"subjects":["*.orders"],` + republishing
	for _, verb := range []string{"CREATE", "CREATE", "UPDATE"} {
		if got := r.configure(verb, "O", orders); !strings.Contains(got, recordsDenied) {
			t.Errorf("%s gets %s", verb, got)
		}
	}
	r.mustAPI("STREAM.CREATE.O", `{"name":"O",`+orders+`}`)

	// An administrator may add a subject that the stream's author is denied.
	r.mustAPI("STREAM.UPDATE.O", `{"name":"O","subjects":["*.orders","s.b.x"],`+republishing+`}`)
	r.subjects = []string{"eu.orders", "s.b.x"}
	r.fill()
	r.finishSearches()
	if got, _ := r.received(); !slices.Equal(got, r.subjects) {
		t.Errorf("the stream republishes %v", got)
	}
}

func TestAStreamRecordsDenyRules(t *testing.T) {
	users := usersWith(t, auth.PermissionsConfig{Subscribe: auth.Rules{Deny: []string{"s.b.>", "$SYS.>"}}})
	c := newClusterOf(t, 3, func(config *engine.Config) { config.Auth = users })
	got := c.as("clerk", 1, "$JS.API.STREAM.CREATE.COPY", fmt.Sprintf(`{"name":"COPY",%s,%s}`, capturesRelay, renamesAll))
	if !strings.Contains(got, `"created"`) || !strings.Contains(got, recordsDenied) {
		t.Errorf("the answer is %s", got)
	}
}
