package integration

import (
	"encoding/json"
	"strconv"
	"strings"
	"testing"
	"time"

	"weir/model/jsapi"
	"weir/node/auth"
	"weir/node/event"
)

// failReading has a source bring a message on the subject "reading" into the stream ALL of a server, where it becomes the dead letter 2. It
// returns a function that encodes the request for its retry.
func (f *linkedSites) failReading(r *rig) (retryAs func(subject string) string) {
	f.must(r, "STREAM.CREATE.O", `{"name":"O","subjects":["reading"]}`)
	f.must(r, "STREAM.CREATE.ALL", `{"name":"ALL","subjects":["dead","other"],"sources":[{"name":"O"}]}`)
	f.must(r, "CONSUMER.CREATE.ALL.w", `{"stream_name":"ALL","config":{"durable_name":"w","ack_policy":"explicit",`+
		`"filter_subject":"reading","metadata":{"weir.dead_letter_subject":"dead"}}}`)
	f.ask(r, "admin", "reading", "x")
	delivery := f.ask(r, "admin", "$JS.API.CONSUMER.MSG.NEXT.ALL.w", "1")
	f.ask(r, "admin", strings.Fields(delivery)[3], "+TERM")

	var letter jsapi.MsgGetResponse
	got := f.must(r, "STREAM.MSG.GET.ALL", `{"seq":2}`)
	if err := json.Unmarshal([]byte(got[strings.IndexByte(got, '{'):]), &letter); err != nil {
		f.t.Fatal(err)
	}
	return func(subject string) string {
		return string(jsapi.AppendJSON(nil, jsapi.RetryRequest{Letters: []jsapi.DeadLetterRef{{Seq: 2, Time: letter.Message.Time, Subject: []byte(subject)}}}))
	}
}

func TestRetryNeedsTheRightToPublishToTheOriginalSubject(t *testing.T) {
	allowing := func(subject string) auth.PermissionsConfig {
		return auth.PermissionsConfig{Publish: auth.Rules{Allow: []string{"$JS.>", "$JSC.>", subject}}}
	}
	users := usersNamed(t, map[string]auth.PermissionsConfig{"meter": allowing("reading"), "stranger": allowing("other")})
	const retried = `"weir_refusals":[null]`

	for _, c := range []struct {
		name, user, link, subject string
		want                      string
	}{
		{name: "allowed", user: "meter", subject: "reading", want: retried},
		{name: "denied", user: "stranger", subject: "reading", want: "Permissions Violation"},
		{name: "under another subject", user: "stranger", subject: "other", want: "no dead letter"},
		{name: "allowed at a site", user: "meter", link: "meter", subject: "reading", want: retried},
		{name: "denied at a site", user: "stranger", link: "admin", subject: "reading", want: "Permissions Violation"},
		{name: "denied to the link", user: "admin", link: "stranger", subject: "reading"}, // a link gets no answer
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newLinkedSites(t, users, 0)
			retryAs, from := f.failReading(f.hub.rigs[0]), f.hub.rigs[1]
			if c.link != "" {
				from = f.addSite(1, users, event.Uplink{User: c.link})
			}

			got := f.ask(from, c.user, "$JS.hub.API.STREAM.MSG.DELETE.ALL", retryAs(c.subject))
			stream := f.must(f.hub.rigs[0], "STREAM.INFO.ALL", "")
			changed := strings.Contains(stream, `"last_seq":3`)
			if !strings.Contains(got, c.want) || changed != (c.want == retried) || f.holds(f.hub.rigs[0], "ALL", "dead") == changed {
				t.Errorf("the answer is %q, want %q, and the stream is %s", got, c.want, stream)
			}
		})
	}
}

// nats-server and Weir 0.13.0 do not check the subjects that the request of their client names.
func TestRetryIsRefusedToALinkThatChecksNoSubjects(t *testing.T) {
	f := newLinkedSites(t, usersNamed(t, nil), 0)
	body, hub := f.failReading(f.hub.rigs[0])("reading"), f.hub.rigs[0]
	hub.openLeaf(7, `"headers":true`)
	hub.send(7, "LS+ reply\r\n")
	hub.send(7, "LMSG $JS.hub.API.STREAM.MSG.DELETE.ALL reply "+strconv.Itoa(len(body))+"\r\n"+body+"\r\n")
	f.runFor(time.Second)
	if got := hub.read(7); !strings.Contains(got, "publish the messages instead") || !f.holds(hub, "ALL", "dead") {
		t.Errorf("the leaf node gets %q", got)
	}
}

func TestClientOfAHubRetriesTheDeadLetterOfASite(t *testing.T) {
	users := usersNamed(t, nil)
	f := newLinkedSites(t, users, 0)
	body := f.failReading(f.addSite(0, users, event.Uplink{User: "admin"}))("reading")
	if got := f.ask(f.hub.rigs[1], "admin", "$JS.site0.API.STREAM.MSG.DELETE.ALL", body); !strings.Contains(got, `"weir_refusals":[null]`) {
		t.Errorf("the answer is %q", got)
	}
}

func TestLinkLeavesOtherMessagesThanRetriesUnmarked(t *testing.T) {
	f := newLinkedSites(t, usersNamed(t, nil), 0)
	hub := f.hub.rigs[0]
	subscriber := f.login(hub, "admin", "chat.>")
	hub.openLeaf(7, `"headers":true`)
	hub.send(7, "LMSG chat.MSG.DELETE.42 1\r\nx\r\n")
	if got := hub.read(subscriber); !strings.Contains(got, "MSG chat.MSG.DELETE.42 0 1\r\nx\r\n") {
		t.Errorf("the subscriber gets %q", got)
	}
}
