package broker

import (
	"maps"
	"math"
	"slices"

	"weir/model/jsapi"
	"weir/model/subject"
	"weir/node/broker/bridge"
	"weir/node/broker/subs"
	"weir/spec/ident"
)

// jetStreamSubs holds JetStream's subscriptions and watches.
type jetStreamSubs struct {
	interest  *exchange
	captures  map[ident.Group]*capture // by stream
	listeners map[uint64]*Account      // by token
	watches   map[uint64]watch         // by token
	changed   []*subs.Watch            // scratch
	capturing []ident.Group            // streams whose Capture may be incomplete, without duplicates
}

func newJetStreamSubs(interest *exchange) jetStreamSubs {
	return jetStreamSubs{interest: interest, captures: map[ident.Group]*capture{}, listeners: map[uint64]*Account{}, watches: map[uint64]watch{}}
}

// Unlisten ends a listener, if it is there.
func (js *jetStreamSubs) Unlisten(token uint64) {
	if a, ok := js.listeners[token]; ok {
		delete(js.listeners, token)
		a.routes.Unsubscribe(a.listeners[token])
		delete(a.listeners, token)
	}
}

// watch is a subject whose interest JetStream has to know.
type watch struct {
	routes *subs.Table
	watch  *subs.Watch
}

// Unwatch ends a watch, if it is there.
func (js *jetStreamSubs) Unwatch(token uint64) {
	if w, ok := js.watches[token]; ok {
		delete(js.watches, token)
		w.routes.Watches.Remove(w.watch)
	}
}

// capture holds the subscriptions of one stream, which may have no replica here.
type capture struct {
	account *Account
	subs    []*subs.Sub
	// subjects are those of the last Capture. Until that is complete, subs lacks the missing ones, and begins with a surplus of former ones.
	subjects, missing []string
	surplus           int
	// name is the stream's while this server leads it, "" otherwise.
	name string
	// replies holds the patterns from AdvertiseReplies.
	replies []string
	// posts takes those of servers without JetStream, while this server leads the SessionStream. Otherwise it is nil.
	posts *subs.Sub
}

// captureOf returns a stream's capture, creating it if necessary.
func (a *Account) captureOf(stream ident.Group) *capture {
	c := a.broker.captures[stream]
	if c == nil {
		c = &capture{account: a}
		a.broker.captures[stream], a.captures[stream] = c, c
	}
	return c
}

// A change of a stream's subjects that costs up to captureAtOnce is made in one step, and a larger one in slices of captureSlice. See
// subject.Cost; a subscription takes more than twice as long as that estimate.
const (
	captureAtOnce = 2048
	captureSlice  = 1024
)

// Capture routes messages on the given subjects to JetStream.Captured, replacing the stream's previous subjects. It keeps the slice. A large
// change is left to the following Ticks. A stream's name never changes.
func (a *Account) Capture(stream ident.Group, name string, subjects []string) {
	c := a.captureOf(stream)
	a.broker.interest.homes.names[stream] = name
	if slices.Equal(c.subjects, subjects) {
		a.broker.forgetUnused(stream, c)
		return // most updates keep the subjects, of which there can be thousands
	}
	if c.plan(subjects) <= captureAtOnce {
		a.FinishCapture(stream)
	} else if !slices.Contains(a.broker.capturing, stream) {
		a.broker.capturing = append(a.broker.capturing, stream)
	}
}

// plan finds what has to change for the subjects, and returns the cost of that. Subjects that stay keep their subscriptions, so that other
// servers see no change in them.
func (c *capture) plan(subjects []string) (cost int) {
	unused := make(map[string]*subs.Sub, len(c.subs))
	for _, sub := range c.subs {
		unused[sub.Pattern] = sub
	}
	var kept, surplus []*subs.Sub
	c.subjects, c.missing = subjects, nil
	for _, pattern := range subjects {
		if sub := unused[pattern]; sub != nil {
			delete(unused, pattern)
			kept = append(kept, sub)
		} else {
			c.missing = append(c.missing, pattern)
		}
	}
	for _, sub := range c.subs {
		if unused[sub.Pattern] != nil {
			surplus, cost = append(surplus, sub), cost+subject.Cost(sub.Pattern)
		}
	}
	c.subs, c.surplus = append(surplus, kept...), len(surplus)
	return cost + subject.Cost(c.missing...)
}

// advance does about budget units of the planned change.
func (c *capture) advance(stream ident.Group, budget int) {
	a := c.account
	for _, pattern := range subject.Take(&c.missing, &budget) {
		sub := &subs.Sub{Receiver: bridge.StreamReceiver{To: &a.broker.handlers.JetStream}, Pattern: pattern, Handler: uint64(stream), Home: true}
		a.takeHome(sub, c.led())
		c.subs = append(c.subs, sub)
	}
	for ; budget > 0 && c.surplus > 0; c.surplus-- { // last, so that there is no gap where old and new subjects overlap
		budget -= subject.Cost(c.subs[0].Pattern)
		a.leaveHome(c.subs[0], c.led())
		c.subs[0], c.subs = nil, c.subs[1:]
	}
	a.broker.forgetUnused(stream, c)
}

// Capturing reports whether the last Capture of a stream is incomplete.
func (a *Account) Capturing(stream ident.Group) bool {
	c := a.broker.captures[stream]
	return c != nil && len(c.missing)+c.surplus > 0
}

// FinishCapture completes the last Capture of a stream.
func (a *Account) FinishCapture(stream ident.Group) {
	if c := a.broker.captures[stream]; c != nil {
		c.advance(stream, math.MaxInt)
	}
}

// continueCapture does one slice of an incomplete Capture. The streams take turns. Slices grow while several wait, so that they keep up
// with the catalog.
func (js *jetStreamSubs) continueCapture() {
	stream, budget := js.capturing[0], captureSlice*min(len(js.capturing), 4)
	js.capturing = js.capturing[1:]
	if c := js.captures[stream]; c != nil {
		c.advance(stream, budget)
		if c.account.Capturing(stream) {
			js.capturing = append(js.capturing, stream)
		}
	}
}

// AdvertiseReplies asks links for the acknowledgements and flow control responses of a stream's consumers, until Release. For the
// SessionStream it also asks for session copies.
func (a *Account) AdvertiseReplies(stream ident.Group, name string) {
	if c := a.captureOf(stream); c.replies == nil {
		var patterns []string
		if name == SessionStream {
			patterns = slices.Clone(sessionCopies)
		}
		if config := &a.broker.config; config.ScopedReplies {
			name = jsapi.ReplyScope(config.Sessions.Info.Domain, a.name) + name
		}
		c.replies = a.readvertise(nil, append(patterns, "$JS.ACK."+name+".>", "$JS.FC."+name+".>"))
	}
}

// takeHome subscribes JetStream to messages published on this server or on servers without JetStream. led is 1 for a stream led here.
func (a *Account) takeHome(sub *subs.Sub, led int) {
	a.routes.Subscribe(sub)
	a.eachHome(sub, homeCount{Count: 1, Led: led}, a.broker.interest.changeHome)
}

// leaveHome undoes takeHome.
func (a *Account) leaveHome(sub *subs.Sub, led int) {
	a.eachHome(sub, homeCount{Count: -1, Led: -led}, a.broker.interest.changeHome)
	a.routes.Unsubscribe(sub)
}

// eachHome calls change for the pattern of a JetStream subscription, and for the patterns in other accounts that reach it through
// stream imports.
func (a *Account) eachHome(sub *subs.Sub, by homeCount, change func(account, pattern string, by homeCount)) {
	own := by
	if _, isStream := sub.Receiver.(bridge.StreamReceiver); isStream {
		own.Own, own.Streams = by.Count, int64(by.Count)*int64(sub.Handler)
	}
	change(a.name, sub.Pattern, own)
	for account, pattern := range a.routes.Imported(sub) {
		change(account, pattern, by)
	}
}

// countImportedHomes withdraws (-1) or announces (1) the patterns that streams capture through imports, around a change of the imports.
func (a *Account) countImportedHomes(by int) {
	for _, stream := range slices.Sorted(maps.Keys(a.captures)) {
		c := a.captures[stream]
		for _, sub := range c.subs {
			for account, pattern := range c.account.routes.Imported(sub) {
				a.broker.interest.changeHome(account, pattern, homeCount{Count: by, Led: by * c.led()})
			}
		}
	}
}

// Release undoes Capture. Unknown streams are ignored.
func (js *jetStreamSubs) Release(stream ident.Group) {
	c := js.captures[stream]
	if c == nil {
		return
	}
	for _, sub := range c.subs {
		c.account.leaveHome(sub, c.led())
	}
	c.subjects, c.missing, c.surplus = nil, nil, 0
	c.subs, c.replies = nil, c.account.readvertise(c.replies, nil)
	js.forgetUnused(stream, c)
}

func (js *jetStreamSubs) forgetUnused(stream ident.Group, c *capture) {
	if len(c.subs)+len(c.missing)+len(c.replies) == 0 && c.name == "" {
		delete(js.captures, stream)
		delete(c.account.captures, stream)
		delete(js.interest.homes.names, stream)
	}
}

// Lead marks a stream as led here, so that servers without JetStream send its messages to this one.
func (a *Account) Lead(stream ident.Group, name string) {
	c := a.captureOf(stream)
	c.name = name
	if name == SessionStream {
		c.posts = a.routes.AcceptRelayedPosts()
	}
	c.eachLed(1, a.broker.interest.changeHome)
}

// Resign undoes Lead. It is idempotent.
func (js *jetStreamSubs) Resign(stream ident.Group) {
	if c := js.captures[stream]; c != nil && c.name != "" {
		c.eachLed(-1, js.interest.changeHome)
		if c.posts != nil {
			c.account.routes.Unsubscribe(c.posts)
		}
		c.name, c.posts = "", nil
		js.forgetUnused(stream, c)
	}
}

// led is 1 if this server leads the stream.
func (c *capture) led() int {
	if c.name != "" {
		return 1
	}
	return 0
}

// eachLed calls change for each subject that should go to the stream's leader: its own subjects and its $JS subjects.
func (c *capture) eachLed(by int, change func(account, pattern string, by homeCount)) {
	for _, sub := range c.subs {
		c.account.eachHome(sub, homeCount{Led: by}, change)
	}
	for _, s := range leaderSubjects {
		change(c.account.name, s.before+c.name+s.after, homeCount{Count: by, Led: by})
	}
	if c.posts != nil {
		change(c.account.name, c.posts.Pattern, homeCount{Count: by, Led: by})
	}
}

// leaderSubjects are the $JS subjects of one stream, split around its name.
var leaderSubjects = [...]struct{ before, after string }{
	{"$JS.API.STREAM.*.", ""}, {"$JS.API.STREAM.*.*.", ""}, {"$JS.API.DIRECT.GET.", ""}, {"$JS.API.DIRECT.GET.", ".>"},
	{"$JS.API.CONSUMER.*.", ""}, {"$JS.API.CONSUMER.*.", ".>"}, {"$JS.API.CONSUMER.*.*.", ".>"},
	{"$JS.ACK.", ".>"}, {"$JS.FC.", ".>"},
}

// eachHomeSub lists JetStream's local subscriptions.
func (b *Broker) eachHomeSub(add func(account, pattern string, by homeCount)) {
	for _, a := range b.accounts {
		for _, sub := range a.api {
			add(a.name, sub.Pattern, homeCount{Count: 1})
		}
	}
	for _, stream := range slices.Sorted(maps.Keys(b.captures)) {
		c := b.captures[stream]
		for _, sub := range c.subs {
			c.account.eachHome(sub, homeCount{Count: 1}, add)
		}
		if c.name != "" {
			c.eachLed(1, add)
		}
	}
}
