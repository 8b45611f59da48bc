package leader

import (
	"fmt"
	"slices"
	"time"

	"weir/model/command"
	"weir/model/cost"
	"weir/model/effect"
	"weir/model/fields"
	"weir/model/mqtt"
	"weir/model/stream"
	"weir/node/event"
	"weir/node/mqtt/internal/gatewaywire"
	"weir/node/multiraft"
	"weir/spec/ident"
)

// AbsenceMax is how long a gateway may be without a working attachment before it is expelled. It covers the election of a leader.
const AbsenceMax = 5 * time.Second

// ledStream is the leader's state for one session stream. It lasts for one term.
type ledStream struct {
	leader      *Leader
	group       *multiraft.Group
	account     []byte
	term        uint64
	attachments []*attachment
	// absent has the monotonic time since which each gateway that has connections is absent.
	absent map[mqtt.GatewayID]int64
	// entryWork estimates the commands since the leader last ended an entry.
	entryWork cost.Work
	busy      bool // in Leader.busy

	room    room
	arrears arrears
	sweeps  sweeps
	losses  losses

	interest      leafInterest
	leafEvictions leafEvictions
	stripping     stripping
	parked        parkedStreams

	// loggedSeries is the last mqtt.Refusal.Series that the log has.
	loggedSeries uint64
	// forbiddenWills are the client ids whose wills were forbidden at the last review, and may still be there.
	forbiddenWills []string
	// limiting is set while new limits are proposed, and relieving while the eviction of a follower is.
	limiting, relieving bool
}

// current reports whether this server still leads the stream in the same term.
func (ls *ledStream) current() bool { return ls.group.Leads() && ls.group.Replica.Term() == ls.term }

// writable reports whether operations can be proposed.
func (ls *ledStream) writable() bool {
	groups := ls.leader.Groups
	return !ls.group.Stream.Config().Restoring() && groups.CheckWritable(ls.group) == nil
}

func (ls *ledStream) markBusy() {
	if !ls.busy {
		ls.busy = true
		ls.leader.busy = append(ls.leader.busy, ls)
	}
}

// attachment returns the attachment of a server's gateway, or nil. ls may be nil.
func (ls *ledStream) attachment(server ident.Server) *attachment {
	if ls == nil {
		return nil
	}
	for _, a := range ls.attachments {
		if a.server == server {
			return a
		}
	}
	return nil
}

// attach replaces the attachment of a gateway. It is sent everything that it may have missed.
func (ls *ledStream) attach(server ident.Server, attempt uint64, b *mqtt.Batch) {
	if former := ls.attachment(server); former != nil {
		ls.drop(former)
	}
	if table := ls.group.Stream.MQTT(); table != nil {
		if earlier := table.Gateway(server); earlier != nil && earlier.Epoch != b.Epoch { // its first operation ends the earlier epoch
			ls.withdrawWillsOf(earlier)
			ls.carryAbsence(table, server)
		}
	}
	a := &attachment{stream: ls, server: server, attempt: attempt, epoch: b.Epoch, noticed: b.Noticed, progressed: true, cursors: map[ident.Conn]cursor{}}
	ls.attachments = append(ls.attachments, a)
	ls.markBusy()
	if gateway := a.gateway(); gateway != nil {
		for _, conn := range gateway.Conns() {
			if s := gateway.Session(conn); len(s.Offered(0)) > 0 || s.IsLeafQueue() {
				a.wake(conn)
			}
		}
	}
}

// carryAbsence lets the absence of a restarted server run on for its former clients, in case the table keeps them.
func (ls *ledStream) carryAbsence(table *mqtt.Table, server ident.Server) {
	former := mqtt.GatewayID{Server: server, FormerRun: true}
	if gateway := table.GatewayOf(former); gateway != nil && gateway.Connected() > 0 {
		return // they are from an earlier restart, and a crash loop must not postpone their wills
	}

	if since, absent := ls.absent[mqtt.GatewayID{Server: server}]; absent {
		ls.absent[former] = since
	} else {
		delete(ls.absent, former)
	}
}

// drop forgets an attachment.
func (ls *ledStream) drop(a *attachment) {
	a.dropped = true
	ls.attachments = slices.DeleteFunc(ls.attachments, func(other *attachment) bool { return other == a })
	ls.leader.armCheck()
}

// detach is drop, and tells the gateway.
func (ls *ledStream) detach(a *attachment) {
	ls.drop(a)
	ls.leader.Send(a.server, &gatewaywire.Message{Kind: gatewaywire.Detached, Account: ls.account, Group: ls.group.ID, Attempt: a.attempt})
}

// commandBytes is the size from which a command takes no further operation.
const commandBytes = 64 << 10

// propose proposes operations, in commands that each take about a slice to apply at most. Nothing is proposed from one on that is malformed.
func (ls *ledStream) propose(b mqtt.Batch, ops []byte, lazy bool) error {
	op, table := &ls.leader.op, ls.group.Stream.MQTT()
	for len(ops) > 0 {
		r := fields.NewReader(ops)
		var work cost.Work
		var from ident.Conn
		// So many bytes may be stored. No session pays in advance for those that are not expected: they may be filling another stream.
		var count, stored, expected uint64
		// A command has either imports or other messages, because only the others can be refused without a loss. Messages that are parked
		// have a bound of their own, so they get a command for each stream.
		var imports, end int
		var parksFor string
		var crosses, selects bool
		for r.Len() > 0 && work < cost.Slice && end < commandBytes {
			op.Read(&r)
			if r.Failed() {
				return gatewaywire.Malformed("operation")
			}
			size, imported := ls.storedSize(op), op.Kind == mqtt.Import || op.Kind == mqtt.PublishFromLink
			if size > 0 && stored > 0 && (imported != (imports > 0) || parkedStreamOf(op) != parksFor) {
				break
			}
			if size > 0 {
				parksFor = parkedStreamOf(op)
			}
			if imported {
				imports++
			}
			if op.Kind.Connects() {
				ls.expectClient(b.Server)
			}
			count++
			crosses, selects = crosses || op.Kind == mqtt.PublishFromLink, selects || op.Kind.MayAddLeafFilters()
			end = len(ops) - r.Len()
			stored += size
			if table == nil || !table.PassesBy(op) {
				expected += size
			}
			if table != nil {
				work += table.Estimate(op)
			}
			if b.Server == ls.leader.Self {
				from = op.Conn
			}
		}
		*op = mqtt.Op{}
		if b.Full = parksFor != "" && ls.refusesToPark(parksFor, int64(stored)); !b.Full {
			ls.evictFromLeafQueues(int64(stored))
			b.Full = stored > 0 && (ls.full(expected, imports > 0) || ls.lacksStorageForLeafQueues(stored-expected))
		}
		b.Memory, b.Room = mqtt.MemoryBound{}, mqtt.Room{}
		ls.boundStorage(&b, int64(stored))
		ls.boundMemory(&b, stored > 0 && !b.Full, imports)
		if b.Full {
			expected = 0
		}
		var done func(*effect.Effect)
		if !lazy {
			done = ls.room.expect(int64(expected))
		}
		proposed := ops[:end]
		if crosses && !selects && table != nil {
			proposed = ls.stripUnwantedMessages(&b, proposed)
		}
		if b.Full {
			ls.proposeCommand(&b, withoutPayloads(proposed), from, done)
		} else {
			ls.proposeCommand(&b, proposed, from, done)
			// Only the table knows what will be stored. One byte makes the command wait for room in the log, as any publish does.
			ls.group.Replica.Proposals.Reserve(min(stored, 1))
		}
		if selects {
			ls.stripping.lastFilterProposal = ls.group.Replica.Proposals.Newest()
		}
		ls.addWork(work)
		b.First += count
		ops = ops[end:]
	}
	return nil
}

// parkedStreamOf returns the stream for which an operation parks a message, or "" for any other operation.
func parkedStreamOf(op *mqtt.Op) string {
	if op.Kind == mqtt.Park {
		return op.Leaf.Stream
	}
	return ""
}

// withoutPayloads shortens the operations of a batch that is Full, so that devices which repeat refused messages do not use up the log's
// reserve. The table stores none of these payloads, and asks only whether they are empty. The gateway still has them.
func withoutPayloads(ops []byte) (short []byte) {
	var op mqtt.Op
	for r := fields.NewReader(ops); r.Len() > 0; {
		op.Read(&r)
		if m := &op.Message; len(m.Payload) > 1 {
			m.Payload = m.Payload[:1]
		}
		short = op.Append(short)
	}
	return short
}

// storedSize returns the bytes that an operation may have the stream store, at once or as a will.
func (ls *ledStream) storedSize(op *mqtt.Op) uint64 {
	var m *mqtt.Message
	switch op.Kind {
	case mqtt.Publish, mqtt.Import, mqtt.Post, mqtt.PublishFromLink, mqtt.Park:
		m = &op.Message
	case mqtt.Connect, mqtt.TryConnect:
		m = op.Login.Will
	}
	if m == nil {
		return 0
	}
	return ls.group.Stream.Estimator().StoredSize(m.Subject, m.Header, m.Payload) + uint64(len(stream.MQTTPrefix))
}

// proposeCommand proposes one command, of which from is a local client that has sent it, or 0. Without done it may wait for others.
func (ls *ledStream) proposeCommand(b *mqtt.Batch, ops []byte, from ident.Conn, done func(*effect.Effect)) {
	l := ls.leader
	l.header = b.Append(l.header[:0])
	c := command.Command{Kind: command.MQTT, Header: l.header, Payload: ops}
	if done == nil {
		// The client has answered, with a PUBCOMP for example, and may send nothing more. The next sync must not wait for it.
		ls.group.Replica.Proposals.Returned(from)
		l.Groups.ProposeSoon(ls.group, &c, nil)
	} else {
		l.Groups.ProposeAwaited(ls.group, from, &c, done)
	}
}

// addWork ends the entry once its commands take a slice to apply.
func (ls *ledStream) addWork(work cost.Work) {
	ls.entryWork += work
	if ls.entryWork >= cost.Slice {
		ls.entryWork = 0
		ls.group.Replica.Proposals.EndEntry()
	}
}

// ignoreResult makes a command take part in group commit. Its outcome is read from the table, where a later leader finds it too.
func ignoreResult(*effect.Effect) {}

// flush sends events, and deliveries for about so much work.
func (ls *ledStream) flush(budget cost.Work) {
	ls.sendFilterChanges()
	for _, a := range ls.attachments {
		a.enablePositions()
		a.flush(budget / cost.Work(len(ls.attachments)))
		if len(a.ready) > 0 || len(a.positions.questions) > 0 {
			ls.markBusy()
		}
	}
}

// check expels the gateways that have been absent for too long, and retries what could not be read.
func (ls *ledStream) check() {
	l, table := ls.leader, ls.group.Stream.MQTT()
	if table == nil {
		return
	}
	for _, a := range ls.attachments {
		a.retryReads()
		a.reportStalledWindows()
	}
	ls.adviseLosses()
	ls.logFullQueues(table)
	ls.watchWills()
	for _, gateway := range table.Gateways() {
		present := gateway.Connected() == 0 || ls.present(gateway)
		if gateway.Connected() > 0 && (!present || gateway.Server != l.Self) {
			l.armCheck()
		}
		since, absent := ls.absent[gateway.GatewayID]
		switch {
		case present:
			delete(ls.absent, gateway.GatewayID)
		case !absent:
			ls.absent[gateway.GatewayID] = l.Step.Mono
		case time.Duration(l.Step.Mono-since) >= AbsenceMax && ls.writable():
			delete(ls.absent, gateway.GatewayID)
			ls.expel(gateway)
		}
	}
}

func (ls *ledStream) present(gateway *mqtt.Gateway) bool {
	a := ls.attachment(gateway.Server)
	if a == nil || gateway.FormerRun || a.epoch != gateway.Epoch {
		return false
	}
	p := ls.leader.Peers.Get(gateway.Server)
	return gateway.Server == ls.leader.Self || p != nil && !p.Silent
}

func (ls *ledStream) expel(gateway *mqtt.Gateway) {
	ls.leader.Step.Log(event.Info, fmt.Sprintf("MQTT: %d connections of account %q count as broken, because server %s has not kept them for %v",
		gateway.Connected(), ls.account, gateway.Server.Short(), AbsenceMax))
	ls.withdrawWillsOf(gateway)
	ls.proposeCommand(&mqtt.Batch{Server: gateway.Server, FormerRun: gateway.FormerRun, Epoch: gateway.Epoch, Expel: true}, nil, 0, ignoreResult)
	ls.addWork(cost.Slice)
}
