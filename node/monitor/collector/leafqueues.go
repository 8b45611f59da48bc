package collector

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/dustin/go-humanize/english"

	"weir/model/mqtt"
	"weir/node/internal/budget"
	"weir/node/monitor"
	"weir/node/multiraft"
)

// leafQueues describes the MQTT queues of leaf connections, for Want.LeafQueues.
func (v *survey) leafQueues(accounts []Account) (queues []monitor.MQTTSession) {
	if v.env.Catalog() == nil {
		return nil
	}
	for i := range accounts {
		account := accounts[i].Name
		entry := v.env.Catalog().Stream(account, mqtt.StreamName)
		if entry == nil || v.want.Account != "" && v.want.Account != account {
			continue
		}

		if g := v.env.Group(entry.Group); g.runs() && (g.Leads || v.want.FollowedQueues) && g.Stream.MQTT() != nil {
			for _, s := range g.Stream.MQTT().Leafs() {
				queues = append(queues, showSession(account, &s))
			}
		}
		v.yield()
	}
	return queues
}

// backlogsPerAccount is how many of the largest leaf queues are listed as problems.
const backlogsPerAccount = 100

const (
	forgetSite   = "If the other side will never return, drop its queue with weir mqtt end."
	leafDrops    = "MQTT messages that wait for a leaf connection are dropped, the oldest first, because their queue has reached its bound"
	enlargeQueue = "Bring the link back, or make room in the stream that refuses the messages. " +
		"The bounds of the queue follow max_queued, the free storage and the memory limit (see weir help mqtt). " + forgetSite
)

// checkLeafQueues reports the leaf queues that have waited for long, and those that will drop messages if they go on growing.
func (d *diagnosis) checkLeafQueues(g *Group, sessions *mqtt.Table) {
	queues := sessions.Leafs()
	slices.SortStableFunc(queues, func(a, b mqtt.SessionInfo) int { return cmp.Compare(b.BacklogBytes, a.BacklogBytes) })
	length, bytes := d.pressingLeafQueue(g, queues)

	// successors are the linked queues by the names of their far ends.
	successors := map[string]*mqtt.SessionInfo{}
	for i := range queues {
		if s := &queues[i]; s.Connected && s.Leaf.Stream == "" && !s.Leaf.Dialed {
			successors[s.Leaf.Name] = s
		}
	}

	listed := 0
	for i := 0; i < len(queues) && listed < backlogsPerAccount; i++ {
		s := &queues[i]
		backlog := int64(s.Queued + s.InFlight)
		pressing := backlog >= min(length, int64(s.Leaf.Bound)/pressingShare) || s.BacklogBytes >= bytes
		overdue := !s.Connected && s.LeftAt != 0 && (d.overdue(s.LeftAt, int(backlog)) || d.brokeInFlight(s))
		// A site that has linked with a new data directory will never fetch its former queue, however short that is.
		successor := successors[s.Leaf.Name]
		if backlog > 0 && !s.Connected && !s.Leaf.Dialed && successor != nil && successor.Number > s.Number {
			d.addStrandedQueue(g, s, successor)
			listed++
		} else if backlog > 0 && (pressing || overdue || s.Connected && s.Leaf.Awaited != "" || s.Leaf.SlowStreams != "") {
			d.addLeafBacklog(g, s)
			listed++
		}
	}
}

// pressingLeafQueue returns the length and the size from which a leaf queue has used 1/pressingShare of the memory or the storage. The
// queues share both, so if they are pressing together, each of at least the average size counts.
func (d *diagnosis) pressingLeafQueue(g *Group, queues []mqtt.SessionInfo) (length, bytes int64) {
	var waiting, totalLength, totalBytes int64
	for i := range queues {
		if backlog := int64(queues[i].Queued + queues[i].InFlight); backlog > 0 {
			waiting, totalLength, totalBytes = waiting+1, totalLength+backlog, totalBytes+queues[i].BacklogBytes
		}
	}

	length, bytes = math.MaxInt64, math.MaxInt64
	if waiting == 0 {
		return length, bytes
	}
	if memory := d.step.Budget.Part(budget.MQTTQueues); memory > 0 && totalLength >= memory/mqtt.BytesPerMessage/pressingShare {
		length = totalLength / waiting
	}

	// The queues may take a third of the storage that they hold and that is free. With 1,200 MB of both, that is 400 MB. They are pressing
	// at 100 MB, when 1,100 MB are free. A message that waits in several queues is stored once.
	const freePerPressing = 3*pressingShare - 1
	stored := min(totalBytes, int64(g.Stream.State().Bytes))
	_, own := multiraft.StreamRoom(g.Stream)
	for _, room := range [...]multiraft.Room{g.ServerRoom, g.AccountRoom, own} {
		if room.Limit > 0 && stored >= max(room.Free/freePerPressing, room.Limit/negligibleShare) {
			bytes = totalBytes / waiting
		}
	}
	return length, bytes
}

func (d *diagnosis) addStrandedQueue(g *Group, s, successor *mqtt.SessionInfo) {
	d.add(monitor.Problem{
		Kind: monitor.ProblemLeafBacklog, Account: g.Entry.Account, Session: s.ClientID, Command: "weir mqtt sessions",
		What: fmt.Sprintf("%.256q is linked with an empty data directory, or with a user that may not have its queue, and has the new queue %.256q; it does not get the %s in its former queue",
			s.Leaf.Name, successor.ClientID, english.Plural(s.Queued+s.InFlight, "MQTT message", "")),
		Remedy: "If the site was restored or replaced, publish those messages again as far as it needs them, and drop the former queue with " +
			"weir mqtt end. If these are two sites, give them different names.",
	})
}

func (d *diagnosis) addLeafBacklog(g *Group, s *mqtt.SessionInfo) {
	backlog := fmt.Sprintf("%s (%d bytes)", english.Plural(s.Queued+s.InFlight, "MQTT message", ""), s.BacklogBytes)
	p := monitor.Problem{Kind: monitor.ProblemLeafBacklog, Account: g.Entry.Account, Session: s.ClientID, Command: "weir mqtt sessions"}
	switch {
	case s.Leaf.Stream != "":
		p.What = fmt.Sprintf("the stream %q does not take %s from leaf connections", s.Leaf.Stream, backlog)
		p.Remedy = "Make room in that stream, or start its servers. It then gets the messages in order."
		if !mqtt.IsImporterStream(s.Leaf.Stream) {
			p.What += "; further messages wait at their senders"
			d.add(p)
			return
		}
	case s.Leaf.SlowStreams != "":
		p.What = fmt.Sprintf("the stream %.512q at %.256q is full or far behind, so the link keeps a backlog of %s, and sessions on its subjects wait too",
			s.Leaf.SlowStreams, s.Leaf.Name, backlog)
		p.Remedy = "Make room in that stream, or start its servers. The backlog crosses when the stream has taken the messages that wait there."
	case s.Connected && s.Leaf.Awaited != "":
		p.What = fmt.Sprintf("%.256q has been replaced by a system without a stream for %.256q, so the link keeps a backlog of %s",
			s.Leaf.Name, s.Leaf.Awaited, backlog)
		p.Remedy = fmt.Sprintf("Restore or create that stream there. The backlog crosses without it %.0f minutes after the new system first answered.",
			mqtt.MissingStreamTimeout.Minutes())
	case s.Connected && d.isStalled(g.Entry.Account, s.ClientID):
		return
	case s.Connected:
		p.What = fmt.Sprintf("the link to %.256q is up, but has yet to carry %s", s.Leaf.Name, backlog)
		p.Remedy = "After an outage, the backlog shrinks by itself. If it grows, give the link more bandwidth, or deny topics that need not cross it."
	default:
		p.Since = d.ago(d.age(s.LeftAt))
		p.What = fmt.Sprintf("the link to %.256q has been down for %v, with a backlog of %s", s.Leaf.Name, d.age(s.LeftAt).Round(time.Second), backlog)
		p.Remedy = "Bring the link back. " + forgetSite
	}
	p.What += "; at its bound, the queue drops its oldest messages"
	d.add(p)
}
