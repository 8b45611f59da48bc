package integration

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"weir/node/auth"
	"weir/node/event"
	"weir/transport/wire"
)

// breakBehind carries the only link until the site has sent a text. The hub reads that text and the end of the connection in one step.
func (f *linkedSites) breakBehind(text string) (heal func(event.Uplink)) {
	w := f.wires[0]
	feed := func(to *rig, data string, behind ...event.Input) {
		var inputs []event.Input
		for rest := []byte(data); len(rest) > 0; {
			ops, used, err := to.parsers[w.conn].Feed(rest, nil)
			if err != nil {
				f.t.Fatalf("%v in %q", err, rest)
			}
			inputs = append(inputs, event.Input{Kind: event.Ops, Conn: w.conn, Ops: ops})
			rest = rest[used:]
		}
		to.node.StepAll(append(inputs, behind...))
	}
	for range 100 {
		// The site's disk works only while the link is quiet, so that the hub is ready for the backlog when that comes.
		sent := w.site.read(w.conn)
		if sent == "" {
			w.site.sleep(int64(time.Millisecond))
		}
		if strings.Contains(sent, text) {
			feed(w.hub, sent, event.Input{Kind: event.Closed, Conn: w.conn, Reason: wire.ClientClosed})
			return f.cutLink()
		}
		feed(w.hub, sent)
		f.hub.run(1)
		feed(w.site, w.hub.read(w.conn))
	}
	f.t.Fatalf("the site has not sent %q", text)
	return nil
}

// createCopy creates a stream that captures readings, and has a source under an API prefix. The origin does not exist, so all messages that
// the returned function counts are captured ones.
func (f *linkedSites) createCopy(r *rig, api string) (captured func() int) {
	f.ask(r, "admin", "$JS.API.STREAM.CREATE.COPY", `{"name":"COPY","subjects":["readings.>"],"sources":[{"name":"O","external":{"api":"`+api+`"}}]}`)
	return func() (messages int) {
		info := f.ask(r, "admin", "$JS.API.STREAM.INFO.COPY", "")
		_, count, _ := strings.Cut(info, `"messages":`)
		if _, err := fmt.Sscanf(count, "%d", &messages); err != nil {
			f.t.Fatalf("the stream has no state: %s", info)
		}
		return messages
	}
}

// A stream with a source beyond the link takes a reading only as a live message. A link that closes takes away the subscriptions that show
// where the source is.
func TestStreamWithASourceIgnoresTheQueueOfALinkThatCloses(t *testing.T) {
	const device = 7
	for _, c := range []struct {
		name, api string
		backlog   bool
		want      int
	}{
		{"a live reading, and a source at the site", "$JS.site0.API", false, 1},
		{"a live reading, and a source beyond the site", "$JS.far.API", false, 1},
		{"a backlog, and a source at the site", "$JS.site0.API", true, 0},
		{"a backlog, and a source elsewhere", "$JS.other.API", true, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			users, uplink := usersNamed(t, nil), event.Uplink{User: "admin"}
			f := newLinkedSites(t, users, 0)
			hub, site := f.hub.rigs[0], f.addSite(0, users, uplink, listensForMQTT)
			f.login(site, "admin", "$JS.far.API.>")
			captured := f.createCopy(hub, c.api)
			site.connectDevice(device, nil)
			f.runFor(3 * time.Second)

			if c.backlog {
				w := f.wires[0]
				f.cutLink()
				site.publishReadings(device, "a")
				w.conn += 1000
				f.wires = append(f.wires, w)
				f.openEnds(w, uplink)
			} else {
				site.publishReadings(device, "a")
			}
			heal := f.breakBehind("readings.a")
			heal(uplink)

			if stored := captured(); stored != c.want {
				t.Errorf("the stream has captured the reading %d times, want %d", stored, c.want)
			}
		})
	}
}

// The rules of the link keep the source from working, so only the queue can bring the backlog.
func TestStreamWhoseSourceIsBarredGetsTheBacklog(t *testing.T) {
	const device = 7
	users := usersNamed(t, map[string]auth.PermissionsConfig{"link": {Subscribe: auth.Rules{Deny: []string{"$JS.site0.API.>"}}}})
	f, uplink := newLinkedSites(t, users, 0), event.Uplink{User: "link"}
	hub, site := f.hub.rigs[0], f.addSite(0, users, uplink, listensForMQTT)
	captured := f.createCopy(hub, "$JS.site0.API")
	site.connectDevice(device, nil)
	f.runFor(3 * time.Second)

	heal := f.cutLink()
	site.publishReadings(device, "a")
	heal(uplink)
	if stored := captured(); stored != 1 {
		t.Errorf("the stream has %d readings, want 1", stored)
	}
}
