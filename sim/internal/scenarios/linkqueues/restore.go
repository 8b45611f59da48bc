package linkqueues

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"weir/model/mqtt"
	"weir/sim/internal/sites"
	"weir/sim/world"
)

// backup is the state of a site in the middle of a round, with the queues that it had then.
type backup struct {
	place *place
	// volume is the whole disk of a single server. Without it, the backup is the archive of the site's sessions, with their configuration.
	volume  *world.Volume
	config  json.RawMessage
	archive []byte
}

// backUp returns nil if the site keeps no sessions.
func (r *run) backUp(p *place) *backup {
	if p.Machines() == 1 && r.rand.Chance(400) {
		return &backup{place: p, volume: new(p.Snapshot(0))}
	}

	b, complete, c := &backup{place: p}, false, p.admin()
	inbox := c.Inbox() + "backup." + fmt.Sprint(len(r.messages))
	defer c.Subscribe(inbox, "", func(chunk *sites.Message) {
		b.archive, complete = append(b.archive, chunk.Payload...), len(chunk.Payload) == 0
		if chunk.Reply != "" {
			c.Publish(chunk.Reply, nil)
		}
	})()

	var begun struct{ Config json.RawMessage }
	answer := c.Request("$JS.API.STREAM.SNAPSHOT."+mqtt.StreamName, fmt.Appendf(nil, `{"deliver_subject":%q}`, inbox), quietTime)
	if !answer.Succeeded() || json.Unmarshal(answer.Payload, &begun) != nil {
		if p.hasDevices {
			r.Fail(sites.NoProgress, "the sessions of the %s cannot be backed up: %v", p.Name, answer)
		}
		return nil
	}
	b.config = begun.Config
	r.Expect("the end of the backup", func() bool { return complete })
	return b
}

// restore takes a site back to a backup. Its links are cut meanwhile, and some stay so, so that the site publishes before they return.
func (r *run) restore(b *backup) {
	p := b.place
	r.round.restored = p
	for _, d := range r.devices {
		if d.place == p {
			d.switchOff()
		}
	}
	links := slices.DeleteFunc(slices.Clone(r.links), func(l *link) bool { return l.hub != p && l.leaf != p })
	for _, l := range links {
		l.cut()
	}
	r.pass(quietTime)

	if b.volume != nil {
		p.Mount(0, *b.volume)
		p.SwitchOn(0, true)
		r.pass(time.Second)
	} else {
		r.restoreSessions(b)
	}

	for _, l := range links {
		if r.rand.Chance(500) {
			l.heal()
		}
	}
}

func (r *run) restoreSessions(b *backup) {
	c := b.place.admin()
	c.API("$JS.API.STREAM.DELETE."+mqtt.StreamName, "", nil)
	r.pass(time.Second)

	var begun struct {
		Subject string `json:"deliver_subject"`
	}
	c.API("$JS.API.STREAM.RESTORE."+mqtt.StreamName, fmt.Sprintf(`{"config":%s}`, b.config), &begun)
	if r.Failed() {
		return
	}
	c.Request(begun.Subject, b.archive, quietTime)
	if answer := c.Request(begun.Subject, nil, settleTime); !answer.Succeeded() {
		r.Fail("restore-refused", "the sessions of the %s cannot be restored: %v", b.place.Name, answer)
	}
}
