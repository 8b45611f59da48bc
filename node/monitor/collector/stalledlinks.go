package collector

import (
	"fmt"
	"slices"
	"time"

	"github.com/dustin/go-humanize/english"

	"weir/model/mqtt"
	"weir/node/broker/session"
	"weir/node/monitor"
)

// A link stays connected for minutes after its other end has frozen, and for ever if that end only cannot store anything. The sign of both is
// that messages are sent and not confirmed. The server with the link sees that, whichever server leads the queue.

// confirmWithin is how long the other end may take to confirm a message that has crossed. It leaves time for an election there.
const confirmWithin = 20 * time.Second

// stalledLink is a link whose other end has confirmed nothing for longer than its speed explains.
type stalledLink struct {
	account, queue, farEnd string
	session.Unconfirmed
}

// stalledLinks returns up to backlogsPerAccount such links of each account.
func (d *diagnosis) stalledLinks() (stalled []stalledLink) {
	for _, a := range d.env.Accounts() {
		listed := 0
		for _, link := range a.Routes.Leafs.Links() {
			s := d.env.Session(link.Conn)
			if s == nil || s.QueueLink() == nil || listed == backlogsPerAccount {
				continue
			}
			if u := s.QueueLink().Unconfirmed(); u.Messages > 0 && d.monoAge(u.Due) >= confirmWithin {
				stalled = append(stalled, stalledLink{a.Name, s.QueueLink().Session(), s.Connect().Name, u})
				listed++
			}
		}
	}
	return stalled
}

func (d *diagnosis) isStalled(account, queue string) bool {
	return slices.ContainsFunc(d.stalled, func(l stalledLink) bool { return l.account == account && l.queue == queue })
}

// addStalledLinks reports each link as a problem of its queue, so that monitor.MergeProblems keeps an earlier problem of that queue instead.
func (d *diagnosis) addStalledLinks() {
	for _, l := range d.stalled {
		waited := d.monoAge(l.Since)
		d.add(monitor.Problem{
			Kind: monitor.ProblemLeafBacklog, Account: l.account, Session: l.queue, Since: d.ago(waited), Command: "weir mqtt sessions",
			What: fmt.Sprintf("the link to %.256q is connected, but the other end has confirmed nothing for %v, with %s in flight",
				l.farEnd, waited.Round(time.Second), english.Plural(l.Messages, "MQTT message", "")),
			Remedy: "Look at the problems of the other end, which may be frozen, have a full disk or lack its majority. If it has none, check " +
				"whether the network is down or saturated. The queue keeps the messages until they are confirmed, up to its bound.",
		})
	}
}

// brokeInFlight reports whether a hub has lost a link before the site had confirmed what was sent, and the site has stayed away. A cluster
// closes a silent link after 15 seconds, before it can count as stalled. A site needs no such rule, because it lists the link as down.
func (d *diagnosis) brokeInFlight(queue *mqtt.SessionInfo) bool {
	return !queue.Leaf.Dialed && queue.Leaf.Stream == "" && queue.InFlight > 0 && d.age(queue.LeftAt) >= confirmWithin/2
}
