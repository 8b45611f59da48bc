// Package subs matches messages to the subscriptions of one account and delivers them.
//
// A message goes once to each matching plain subscription and to one member of each matching queue group. Results depend only on the
// operations and the supplied random numbers, and routing to a known subject does not allocate. Watches report when a subject gains or
// loses interest.
//
// In a cluster a table also holds the interest of other servers. Each gets a message at most once, for its plain subscriptions and for
// queue groups without a local receiver. Messages from other servers reach only local subscriptions.
//
// Permissions and the protocol are left to the receivers.
package subs

import (
	"math"
	"slices"

	"weir/model/subject"
	"weir/node/broker/msgtrace"
	"weir/spec/assert"
	"weir/spec/ident"
)

// Receiver takes messages for subscriptions: a client's session, or a part of the server.
type Receiver interface {
	// Deliver hands over a message for sub. It reports false when the subscription did not get it (own message without
	// echo, permission, end of the subscription); a queue group then tries its next member. Deliver may subscribe,
	// unsubscribe and route.
	Deliver(sub *Sub, m *Message) bool
}

// Sub is a subscription. The fields above the line are set by the creator and do not change while it is in a table.
type Sub struct {
	// Conn is the client connection, 0 for a subscription of the server itself.
	Conn ident.Conn
	// Receiver gets the messages.
	Receiver Receiver
	// Pattern is the subscribed subject. It is valid.
	Pattern string
	// Queue is the queue group; empty for a plain subscription.
	Queue string
	// Sid is the client's name for the subscription, or nil.
	Sid []byte
	// Handler tells subscriptions of one server part apart; route does not look at it.
	Handler uint64
	// Holder ends the subscription together with others; nil if that never happens.
	Holder *Holder
	// Home subscriptions receive only messages published on this server and are not propagated. Streams and the API use them.
	Home bool
	// NoImports excludes messages from imported streams, so that another account cannot send requests in the name of this one.
	NoImports bool
	// Link marks the interest at the far end of a leaf connection of this server. Upstream is set, along with Home, if that is a hub.
	Link, Upstream bool
	// Origin is the Link.Origin of the leaf connection, on any server, that brought the interest; empty for clients.
	Origin string
	// Unannounced hides the subscription from links.
	Unannounced bool
	// Members is how many subscriptions it stands for, 0 for one.
	Members uint32
	// Through is set when the receiver hands messages on to another table.
	Through Forwarder

	// Delivered counts the messages that the receiver took. The receiver keeps it.
	Delivered uint64
	// Max is the count of messages at which the receiver ends the subscription, 0 without one. The receiver keeps it.
	Max uint64
	// Slot is for the receiver's own bookkeeping.
	Slot int

	// table is where the subscription is, nil outside of any.
	table *Table
	// remote is set when this is the interest of another server. Then there is no receiver.
	remote *remote
	// shadow says that it stands for a subscription of another table.
	shadow bool
	// lag is how well its client keeps up.
	lag Lag
}

// Lag is how well its client was said to keep up.
func (s *Sub) Lag() Lag { return s.lag }

// Active reports whether the subscription is in a table.
func (s *Sub) Active() bool { return s.table != nil }

// Group is the members of one queue group that match a subject.
type Group struct {
	// Name is the queue group.
	Name string
	// Members are the local members in a stable order. Links are the members behind leaf connections, on any server.
	Members, Links []*Sub
	// Remotes are the matching interests of other servers.
	Remotes []*Sub
}

// Result holds the matches of one subject. It belongs to the table and is valid until the table is used again.
type Result struct {
	// Plain are the matching subscriptions outside of any group.
	Plain []*Sub
	// Groups are the matching queue groups, each once.
	Groups []Group
	// Peers are the other servers with interest, each once.
	Peers []Peer
	// Remotes are the matching interests of other servers outside of any group.
	Remotes []*Sub

	// named are the places of groups by name; empty for fewer than namedMin.
	named map[string]int
	// upstream is set if Plain includes the interest of a hub.
	upstream bool
}

// namedMin is the number of groups from which on they are found by an index.
const namedMin = 16

// Empty reports whether nothing matches.
func (r *Result) Empty() bool { return len(r.Plain)+len(r.Groups)+len(r.Peers) == 0 }

// Random supplies the random numbers that choose queue group members.
type Random interface {
	Uint64() uint64
}

// Table holds the subscriptions of one account. It is not safe for concurrent use.
type Table struct {
	// Tracing configures message tracing in the account. The owner sets it.
	Tracing msgtrace.Account
	// Relay, which the owner may set, sends a message to the leader of a stream that other servers have announced in HomeGroup. If it
	// returns false, the message goes to one of those servers instead.
	Relay func(stream ident.Group, m *Message) bool

	random  Random
	subs    *subject.Sublist[*Sub]
	cache   cache
	changes changes
	watches watches
	mesh    mesh
	outline outline
	// imports are the stream imports; shadows maps local subscriptions to their shadows in other tables.
	imports []*imported
	shadows map[*Sub][]*Sub
	// listened numbers the shadows, which have it as their Slot.
	listened int
	// ending are the subscriptions of holders that have ended and that are still in the sublist.
	ending [][]*Sub
	// internal holds the internal subscriptions once more, so that any number of others does not slow down the search for them.
	internal *subject.Sublist[*Sub]
	backlog  backlog
	rests    restStack
	// scratch are results for lookups made while results of the cache are in use, one per depth of Route.
	scratch []*Result
	depth   int
	matched []*Sub
	work    uint64
	stats   Stats
}

// Stats counts what a table did, for monitoring.
type Stats struct {
	// Inserts, Removes and Matches count operations; Hits are matches answered from the cache.
	Inserts, Removes, Matches, Hits uint64
}

// NewTable returns an empty table. Random decides between members of queue groups.
func NewTable(random Random) *Table {
	t := &Table{random: random, subs: subject.NewSublist[*Sub](), internal: subject.NewSublist[*Sub]()}
	t.subs.Count(func(s *Sub) bool { return s.Conn != 0 && !s.shadow }) // other servers and accounts must not use up the bounds
	return t
}

// Fits reports whether a connection may subscribe to a valid pattern without making the search for matches too long; see subject.BreadthMax.
func (t *Table) Fits(pattern string) bool { return t.subs.Fits(pattern) }

// Len returns the number of subscriptions.
func (t *Table) Len() int { return t.subs.Len() }

// Work counts the subscriptions that were found for messages, beside the cache, and those to which messages were handed. It includes
// the work in other tables for messages that were published in this one.
func (t *Table) Work() uint64 { return t.work }

// Charge adds the work of a receiver to Work.
func (t *Table) Charge(work int) { t.work += uint64(work) }

// Count adds lookups of a Finder to the counts.
func (t *Table) Count(matches, hits uint64) {
	t.stats.Matches += matches
	t.stats.Hits += hits
}

// Stats returns the counts so far.
func (t *Table) Stats() Stats { return t.stats }

// Subscribe adds a subscription. Its pattern is valid and it is in no table.
func (t *Table) Subscribe(s *Sub) {
	assert.True(s.table == nil, "a subscription is in one table at most")
	assert.True(s.Receiver != nil, "a subscription has a receiver")
	t.insert(s)
}

func (t *Table) insert(s *Sub) {
	s.table = t
	t.subs.Insert(s.Pattern, s)
	if s.internal() {
		t.internal.Insert(s.Pattern, s)
	}
	t.stats.Inserts++
	t.cache.invalidate(s.Pattern)
	t.changes.note(s.Pattern)
	t.watches.changed(s, 1)
	t.mesh.change(s, s.weight(), KeepsUp)
	t.outline.change(s, s.weight())
	if len(t.imports) > 0 {
		t.listen(s)
	}
}

// Unsubscribe removes a subscription that is in this table. It gets no message from now on.
func (t *Table) Unsubscribe(s *Sub) {
	assert.True(s.table == t, "a subscription leaves the table that it is in")
	t.remove(s)
}

func (t *Table) remove(s *Sub) {
	s.table = nil
	removed := t.subs.Remove(s.Pattern, s)
	assert.True(removed, "a subscription of the table is in its sublist")
	if s.internal() {
		t.internal.Remove(s.Pattern, s)
	}
	t.stats.Removes++
	t.cache.invalidate(s.Pattern)
	t.changes.note(s.Pattern)
	t.watches.changed(s, -1)
	t.mesh.change(s, -s.weight(), KeepsUp)
	t.outline.change(s, -s.weight())
	t.unlisten(s)
}

// Match returns what matches the subject.
func (t *Table) Match(to []byte) *Result { return t.lookup(to, math.MaxInt) }

// lookup is Match, but returns nil if the result is not cached and finding it takes more work than limit. t.matched then holds a part.
func (t *Table) lookup(to []byte, limit int) *Result {
	t.stats.Matches++
	if t.cache.holdsStem(to) {
		t.stats.Hits++
		return &t.cache.stem.result
	}
	family, hit := t.cache.findFamily(to)
	if hit {
		t.stats.Hits++
		return &family.result
	}
	slot, hit := t.cache.find(to)
	if hit {
		t.stats.Hits++
		return &slot.result
	}
	var scope subject.Scope
	t.matched, scope = t.subs.MatchScope(to, t.matched[:0], limit)
	t.work += uint64(len(t.matched) + scope.Forks)
	switch {
	case scope.Partial:
		return nil
	case len(t.matched) > cachedResultMax:
		result := t.spare()
		result.set(t.matched)
		return result
	case t.depth == 0 && slot == nil && isUsefulStem(to, scope.Stem): // a subject that repeats gets a place of its own
		slot = &t.cache.stem
		t.cache.claim(slot, to[:scope.Stem])
	case t.depth == 0 && scope.Family && family != nil:
		t.cache.claimFamily(family, to)
		slot = family
	case t.depth == 0 && slot != nil:
		t.cache.claim(slot, to)
	default:
		result := t.spare()
		result.set(t.matched)
		return result
	}
	slot.result.set(t.matched)
	return &slot.result
}

// depthMax bounds nested routing by receivers. Deeper messages are dropped, because clients can build cycles out of reply subjects.
const depthMax = 16

// tooDeep reports whether depthMax is reached. Every delivery path checks it first.
func (t *Table) tooDeep() bool { return t.depth >= depthMax }

// spare returns the result that lookups at the present depth may overwrite.
func (t *Table) spare() *Result {
	assert.True(t.depth <= depthMax, "depth of routing <= depthMax", uint64(t.depth), depthMax)
	for len(t.scratch) <= t.depth {
		t.scratch = append(t.scratch, &Result{})
	}
	return t.scratch[t.depth]
}

// set sorts matching subscriptions into plain ones, groups and other servers, reusing the memory of the earlier result.
func (r *Result) set(matched []*Sub) {
	clear(r.Plain)
	clear(r.Remotes)
	clear(r.named)
	r.upstream = false
	r.Plain, r.Groups, r.Peers, r.Remotes = r.Plain[:0], r.Groups[:0], r.Peers[:0], r.Remotes[:0]
	r.add(matched)
}

// add sorts further matches into the result.
func (r *Result) add(matched []*Sub) {
	for i, s := range matched {
		if len(r.Groups) == reserveMin {
			r.reserve(len(matched) - i)
		}
		switch {
		case s.Holder != nil && s.Holder.ended:
		case s.remote != nil:
			p := r.peerOf(s.remote.peer)
			if s.Queue == "" {
				p.Plain = true
				r.Remotes = append(r.Remotes, s)
				continue
			}
			if g := r.group(s.Queue); s.Origin == "" || s.Queue == HubGroup || s.Queue == HomeGroup {
				g.Remotes = append(g.Remotes, s)
			} else {
				g.Links = append(g.Links, s)
			}
		case s.Queue == "":
			r.Plain, r.upstream = append(r.Plain, s), r.upstream || s.Upstream
		case s.Link:
			g := r.group(s.Queue)
			g.Links = append(g.Links, s)
		default:
			g := r.group(s.Queue)
			g.Members = append(g.Members, s)
		}
	}
}

// groupNamed returns the part of the result for a queue group, or nil.
func (r *Result) groupNamed(name string) *Group {
	if len(r.Groups) >= namedMin {
		if at, found := r.named[name]; found {
			return &r.Groups[at]
		}
		return nil
	}
	for i := range r.Groups {
		if r.Groups[i].Name == name {
			return &r.Groups[i]
		}
	}
	return nil
}

// group returns the part of the result for a queue group, and makes it when it is missing.
func (r *Result) group(name string) *Group {
	if g := r.groupNamed(name); g != nil {
		return g
	}
	at := len(r.Groups)
	if at < cap(r.Groups) {
		r.Groups = r.Groups[:at+1]
		g := &r.Groups[at]
		clear(g.Members)
		clear(g.Links)
		clear(g.Remotes)
		*g = Group{Name: name, Members: g.Members[:0], Links: g.Links[:0], Remotes: g.Remotes[:0]}
	} else {
		r.Groups = append(slices.Grow(r.Groups, at), Group{Name: name}) // groups are large, so double the capacity
	}
	switch {
	case at+1 == namedMin:
		if r.named == nil {
			r.named = make(map[string]int)
		}
		for i := range r.Groups {
			r.named[r.Groups[i].Name] = i
		}
	case at+1 > namedMin:
		r.named[name] = at
	}
	return &r.Groups[at]
}

// Route hands m to everything that matches the subject to, and returns how many subscriptions and other servers took it.
// Subscriptions that end on the way are left out.
func (t *Table) Route(to []byte, m *Message) int {
	if t.tooDeep() {
		return 0
	}
	return t.hand(t.Match(to), to, m)
}

// hand is Route for the matches of the subject.
func (t *Table) hand(result *Result, to []byte, m *Message) int {
	if result.Empty() {
		return 0
	}
	t.depth++
	t.work += uint64(len(result.Plain) + len(result.Groups) + len(result.Remotes))
	m.To = to
	outer := m.deferred
	taken, base := 0, len(t.mesh.selected)
	for _, s := range result.Plain {
		if s.table != nil && !(s.Home && m.SkipHome) && m.receiver(s).Deliver(s, m) {
			taken++
		}
	}
	for i := range result.Groups {
		if t.routeToQueue(result, &result.Groups[i], m) {
			taken++
		}
	}
	if len(result.Peers) > 0 {
		taken += t.forward(result, base, to, m)
	}
	m.finish(outer)
	t.depth--
	return taken
}

// routeToGroup hands m to one member: the first that takes it, from a random one on.
func (t *Table) routeToGroup(members []*Sub, m *Message) bool {
	start := 0
	if len(members) > 1 {
		start = int(t.random.Uint64() % uint64(len(members)))
	}
	for i := range members {
		at := start + i
		if at >= len(members) {
			at -= len(members)
		}
		if s := members[at]; !s.gone() && m.receiver(s).Deliver(s, m) {
			t.work += uint64(i)
			return true
		}
	}
	t.work += uint64(len(members))
	return false
}
