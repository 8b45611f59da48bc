package api

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"weir/model/jsapi"
)

// overlap sends requests so that each is checked before the first is applied, and returns the answers in the order of the requests.
func (w *world) overlap(tail string, bodies ...string) []string {
	w.replies, w.deferring = nil, true
	for i, body := range bodies {
		w.api.Handle(&Request{Account: "A", Subject: []byte("$JS.API." + tail), Reply: []byte(fmt.Sprint("_INBOX.", i)), Body: []byte(body)})
	}
	w.drain()
	w.deferring = false

	answers := make([]string, len(bodies))
	for i := range answers {
		for _, p := range w.replies {
			if p.subject == fmt.Sprint("_INBOX.", i) {
				answers[i] += string(p.body)
			}
		}
	}
	return answers
}

// declarable is a stream or a consumer, with one of its switches.
type declarable struct {
	name, key            string
	create, update, info string
	body                 func(action, description, metadata string) string
}

var declarables = []declarable{
	{
		name: "stream", key: jsapi.MetadataKeepTTL, create: "STREAM.CREATE.D", update: "STREAM.UPDATE.D", info: "STREAM.INFO.D",
		body: func(_, description, metadata string) string {
			return fmt.Sprintf(`{"name":"D","description":%q,%s,"metadata":{%s}}`, description, supportsLeases, metadata)
		},
	},
	{
		name: "consumer", key: jsapi.MetadataSubjectOrder, create: "CONSUMER.CREATE.S.C", update: "CONSUMER.CREATE.S.C", info: "CONSUMER.INFO.S.C",
		body: func(action, description, metadata string) string {
			return fmt.Sprintf(`{"stream_name":"S","action":%q,"config":{"durable_name":"C","description":%q,"ack_policy":"explicit",`+
				`"metadata":{%s}}}`, action, description, metadata)
		},
	},
}

// set returns the member of the metadata that gives the switch a value, or nothing for "".
func (d *declarable) set(value string) string {
	if value == "" {
		return ""
	}
	return fmt.Sprintf("%q:%q", d.key, value)
}

func forEachDeclarable(t *testing.T, name string, test func(*testing.T, *fleet, *declarable)) {
	for _, d := range declarables {
		t.Run(d.name+" "+name, func(t *testing.T) {
			f := newFleet(1)
			f.raise()
			f.mustRequest(t, "STREAM.CREATE.S", `{"name":"S"}`)
			test(t, f, &d)
		})
	}
}

func mustAllContain(t *testing.T, answers []string, want string) {
	t.Helper()
	for i, answer := range answers {
		if !strings.Contains(answer, want) {
			t.Errorf("answer %d is %s, want %s", i, answer, want)
		}
	}
}

func TestOverlappingUpdateKeepsAChangedExtension(t *testing.T) {
	for _, c := range []struct{ from, to string }{{"", "true"}, {"false", "true"}, {"true", "false"}} {
		forEachDeclarable(t, c.from+" to "+c.to, func(t *testing.T, f *fleet, d *declarable) {
			f.mustRequest(t, d.create, d.body("create", "", d.set(c.from)))
			mustAllContain(t, f.overlap(d.update, d.body("update", "", d.set(c.to)), d.body("", "second", "")), d.set(c.to))
			f.mustAnswerWith(t, d.info, "", d.set(c.to))
			f.mustAnswerWith(t, d.info, "", "second")
		})
	}
}

func TestOverlappingCreateIgnoresANewExtension(t *testing.T) {
	forEachDeclarable(t, "create", func(t *testing.T, f *fleet, d *declarable) {
		answers := f.overlap(d.create, d.body("create", "", d.set("true")), d.body("create", "", ""), d.body("create", "other", ""))
		mustAllContain(t, answers[:2], d.set("true"))
		mustAllContain(t, answers[2:], "already")
	})
}

func TestOverlappingUpdatesThatNameAnExtensionAreNotRepeated(t *testing.T) {
	forEachDeclarable(t, "update", func(t *testing.T, f *fleet, d *declarable) {
		f.mustRequest(t, d.create, d.body("create", "", ""))
		both := []string{d.body("update", "", d.set("true")), d.body("update", "", d.set("false"))}
		mustAllContain(t, f.overlap(d.update, slices.Repeat(both, redeclarationsMax+1)...), d.key)
		f.mustAnswerWith(t, d.info, "", d.set("false"))
	})
}

func TestOverlappingUpdateMustFitANewExtension(t *testing.T) {
	f := newFleet(1)
	f.raise()
	f.mustRequest(t, "STREAM.CREATE.S", `{"name":"S",`+supportsLeases+`}`)
	answers := f.overlap("STREAM.UPDATE.S", withKeepTTL("true", supportsLeases), `{"name":"S","allow_msg_ttl":true,"max_msgs_per_subject":5}`)
	mustAllContain(t, answers[1:], "an update keeps this option")
}

func TestOverlappingUpdatesKeepEachOthersExtensions(t *testing.T) {
	f := newFleet(1)
	f.raise()
	f.mustRequest(t, "STREAM.CREATE.S", `{"name":"S"}`)

	// Each update adds a key that the others do not name. Without their turns, only one of them would succeed in each round.
	var updates []string
	for i := range redeclarationsMax + 2 {
		updates = append(updates, fmt.Sprintf(`{"name":"S","metadata":{"weir.%d":"x"}}`, i))
	}
	answers := f.overlap("STREAM.UPDATE.S", updates...)
	for i := range answers {
		mustAllContain(t, answers[i:], fmt.Sprintf(`"weir.%d":"x"`, i))
	}
}

func TestUpdateThatIsOvertakenAgainAndAgainIsRefused(t *testing.T) {
	f := newFleet(1)
	f.raise()
	f.mustRequest(t, "STREAM.CREATE.S", `{"name":"S"}`)

	// Each update adds a key that the others do not name, so only one of them succeeds in each round. They do not wait for each other,
	// because each has reached another leader of the catalog.
	f.replies, f.deferring = nil, true
	for i := range redeclarationsMax + 2 {
		body := fmt.Appendf(nil, `{"name":"S","metadata":{"weir.%d":"x"}}`, i)
		leader := New(f.api.config, f.api.step, f.api.backend)
		leader.Handle(&Request{Account: "A", Subject: []byte("$JS.API.STREAM.UPDATE.S"), Reply: []byte("_INBOX.u"), Body: body})
	}
	succeeded, refused := f.finishUpdates(t, `"weir.0":"x"`), f.finishUpdates(t, "send the request again")
	if succeeded != redeclarationsMax+1 || refused != 1 {
		t.Errorf("%d updates have succeeded, and %d were refused", succeeded, refused)
	}
}
