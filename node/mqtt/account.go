package mqtt

import (
	"bytes"
	"container/list"
	"iter"
	"slices"

	"weir/model/mqtt"
	"weir/node/broker/subs"
	"weir/node/internal/limits"
	"weir/node/mqtt/internal/gateway"
	"weir/node/mqtt/internal/gatewaywire"
	"weir/node/mqtt/internal/imports"
	"weir/node/mqtt/internal/leafqueue"
	"weir/node/multiraft"
)

// account is the MQTT state of one account on this server. It joins the account's gateway with all that submits operations to the gateway:
// clients, imports, posts and leaf queues.
type account struct {
	*gateway.Gateway
	service *Service
	dirty   bool // in Service.dirty

	// clients counts the connections of the gateway that are MQTT clients.
	clients int
	// blocked are the clients that wait for the gateway, and awaitingFlush those that wait for a flush of the routes. Each is there once.
	blocked, awaitingFlush []*client
	// takeovers are the clients whose Connect pauses, in the order in which they go on.
	takeovers []*client
	// unanswered has the packets that will be repeated to their clients, the least recently sent first.
	unanswered list.List
	// departedBytes is the sum of client.departedBytes. It does not count for HasRoom, because those backlogs need room to drain.
	departedBytes int
	refusals      refusals
	requests      requests

	captures   captures
	unmatched  unmatched
	wills      willRouter
	posts      posts
	imports    *imports.Queue
	leafQueues *leafqueue.Account
}

// accountFor returns the MQTT state of an account, which it creates on first use.
func (s *Service) accountFor(a *multiraft.Account) *account {
	acct := s.accounts[a.Name()]
	if acct != nil {
		return acct
	}
	acct = &account{service: s}
	acct.Gateway = gateway.New(&s.local, a, acct)
	acct.imports = imports.New(&s.local, acct.Gateway, s.leafLinks.SpreadUnqueued)
	acct.leafQueues = s.leafLinks.Bind(acct.Gateway, acct.imports)
	acct.BrokerAccount.Routes().Subscribe(&subs.Sub{Receiver: acct, Pattern: acct.Inbox + "*", NoImports: true})
	s.accounts[a.Name()] = acct
	return acct
}

// Deliver implements subs.Receiver for the inbox.
func (acct *account) Deliver(_ *subs.Sub, m *subs.Message) bool {
	switch token := m.To[len(acct.Inbox):]; {
	case string(token) == gateway.CreateToken:
		acct.Created(m)
	case bytes.HasPrefix(token, []byte(willToken)):
		acct.willAnswered(token[len(willToken):], m)
	case bytes.HasPrefix(token, []byte(leafqueue.BatchReplyPrefix)):
		acct.service.leafLinks.BatchAnswered(token[len(leafqueue.BatchReplyPrefix):], m)
	default:
		acct.captures.answered(token, m)
	}
	return true
}

// block makes a client wait until the gateway is attached, has room and is not paused.
func (acct *account) block(c *client) {
	if acct.Ops.Bytes() >= acct.BytesMax() {
		acct.service.Step.Reached(limits.MQTTPending, acct.Account.Name())
	}
	if !c.blocked {
		c.blocked = true
		acct.blocked = append(acct.blocked, c)
		acct.Wake()
	}
}

func (acct *account) admitsClients() bool {
	return acct.IsAttached() && acct.HasRoom() && !acct.Pauses.Active()
}

// needed reports whether anything waits for an attachment.
func (acct *account) needed() bool {
	holds, ofHolds := acct.leafQueues.Busy()
	if acct.clients > 0 || acct.Ops.Len() > ofHolds || len(acct.posts.waiting) > 0 {
		return true
	}
	// A link does not bring back a stream that has been deleted; see leafqueue.Account.whyNoSessionStream.
	return holds+ofHolds > 0 && acct.service.hasSessions(acct.BrokerAccount)
}

// idle reports whether the account has no connection, and waits for nothing.
func (acct *account) idle() bool {
	awaited := len(acct.captures.waiting) + len(acct.wills.storing) + len(acct.wills.routed)
	return acct.ConnCount() == 0 && awaited == 0 && !acct.dirty && !acct.needed()
}

// due reports whether flush has something to do.
func (acct *account) due() bool {
	mayUnblock := len(acct.blocked) > 0 && acct.admitsClients()
	return acct.Due(acct.needed()) || acct.imports.Due() || acct.postsDue() || acct.matchDue() || acct.confirmationDue() || mayUnblock
}

// flush moves on what has waited for the end of the step.
func (acct *account) flush() {
	s := acct.service
	s.Accounts.WorkFor(acct.Account)
	acct.dirty = false
	if acct.Pauses.Active() && acct.Pauses.Advance() {
		s.leafLinks.ReviewSoon() // Service.Flush reviews the links before it comes here again
	}
	acct.imports.Drain()
	acct.advancePosts()
	acct.Flush(acct.needed())
	acct.matchAgain()
	acct.confirmRoutedWills()
	if acct.admitsClients() {
		for _, c := range acct.blocked {
			c.blocked = false
			c.wake()
		}
		acct.blocked = nil
	}
	if acct.IsAttached() && len(acct.blocked) > 0 || len(acct.unmatched.waiting) > 0 || acct.Pauses.Active() {
		acct.Wake() // the broker does not say when it has room again, nor the catalog when it changes
	}
	acct.armTick()
}

func (acct *account) armTick() {
	switch s := &acct.service.local; {
	case acct.needed() && !acct.IsAttached():
		s.TickAfter(gateway.RetryInterval)
	case acct.needed() && !acct.LeaderIsLocal(), len(acct.captures.waiting) > 0, len(acct.wills.storing)+len(acct.wills.routed) > 0:
		s.TickAfter(gateway.WatchInterval)
	}
}

// tick follows the leader, and closes the clients that have waited too long for it or for a stream.
func (acct *account) tick() {
	s := acct.service
	acct.captures.expire(s)
	acct.releaseUnmatched(nil)
	acct.expirePosts()
	acct.repeatStoringWills()
	acct.resumeTakeovers()
	acct.endGraces()
	acct.repeatOverdue()
	acct.Tick()

	longest := s.Step.Mono - int64(s.timeout())
	if acct.LastWorked() > longest {
		return
	}
	// Another server may be able to serve them, and their sessions may have been given to other connections by now.
	for c := range acct.Conns[*client]() {
		if c.since <= longest {
			c.unavailable(acct.Problem())
		}
	}
	acct.blocked = slices.DeleteFunc(acct.blocked, func(c *client) bool { return c.phase == closed })
}

// Wake implements gateway.Owner.
func (acct *account) Wake() {
	if !acct.dirty {
		acct.dirty = true
		acct.service.dirty = append(acct.service.dirty, acct)
	}
}

// Attached implements gateway.Owner.
func (acct *account) Attached() {
	acct.leafQueues.Attached()
	acct.withdrawConnects()
}

// withdrawConnects replaces each pending Connect that has been abandoned by an operation without effect, before they are sent again.
func (acct *account) withdrawConnects() {
	var withdrawn []*client
	acct.Ops.Replace(func(kind mqtt.OpKind, from gateway.Submitter) *mqtt.Op {
		c, _ := from.(*client)
		if !kind.Connects() || !c.abandoned() {
			return nil
		}
		withdrawn = append(withdrawn, c)
		return &mqtt.Op{Kind: mqtt.Discard, Conn: c.id}
	})
	for _, c := range withdrawn {
		c.session.Close(c.hangUp, nil) // its Disconnect follows, since the Connect may be in the log already
	}
}

// Expelled implements gateway.Owner. Clients that have not sent their Connect stay.
func (acct *account) Expelled() {
	for c := range acct.Conns[*client]() {
		if c.phase != waiting {
			c.owner = false
			c.unavailable(errExpelled)
		}
	}
	acct.Restart(func(abandoned iter.Seq[gateway.Abandoned]) {
		acct.imports.Repeat(abandoned)
		acct.abandonPosts()
		acct.leafQueues.Abandon(abandoned)
	})
	acct.releaseUnmatched(nil)
}

// Parked implements gateway.Owner.
func (acct *account) Parked(streams gatewaywire.ParkedStreams) {
	acct.leafQueues.SetParkedStreams(streams)
}

// Unblocked implements gateway.Owner.
func (acct *account) Unblocked() { acct.leafQueues.Unblocked() }

// RoutesFlushed implements gateway.Owner.
func (acct *account) RoutesFlushed() {
	waiting := acct.awaitingFlush
	acct.awaitingFlush = nil
	for _, c := range waiting {
		c.awaitsFlush = false
		c.proceed()
	}
}
