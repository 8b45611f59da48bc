package api

import (
	"fmt"
	"strings"
	"time"

	"weir/model/consumer"
	"weir/model/cost"
	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/model/readrules"
	"weir/spec/ident"
)

// The request of a user without check_reads carries the user's subscribe rules too, but they restrict only the streams whose subjects they
// mention; see readrules.Scope. So each handler that reads a stream first calls restrictTo. The checks of reader.go then apply.

// scopeCache remembers what the rules of recent requests mean for their streams, so that a pull request compares no subjects.
type scopeCache struct {
	// subscribers is keyed by the value of readrules.SubscriberField.
	subscribers map[string]*readrules.Subscriber
	// scopes is valid for the state of the catalog at this index.
	scopes       map[scopeKey]*cachedScope
	catalogIndex uint64
}

type scopeKey struct {
	subscriber *readrules.Subscriber
	stream     ident.Group
}

type cachedScope struct {
	scope *readrules.Scope
	// rules is the result of scope.Rules at the monotonic time searchedAt, when the stream's subjects had this version.
	rules      *readrules.Rules
	searchedAt int64
	version    uint64
}

const (
	// cachedSubscribers and cachedScopes are the sizes at which the cache starts over.
	cachedSubscribers = 4 << 10
	cachedScopes      = 16 << 10
	// pullSearchInterval is how often pull requests search the stored subjects again. They wait for future messages, so a search for each
	// request would not make them safer.
	pullSearchInterval = time.Second
)

// parse is readrules.ParseSubscriber.
func (k *scopeCache) parse(field []byte) (*readrules.Subscriber, error) {
	if known := k.subscribers[string(field)]; known != nil {
		return known, nil
	}
	subscriber, err := readrules.ParseSubscriber(string(field))
	if err != nil {
		return nil, err
	}
	if k.subscribers == nil || len(k.subscribers) >= cachedSubscribers {
		k.subscribers, k.scopes = map[string]*readrules.Subscriber{}, nil
	}
	k.subscribers[subscriber.String()] = subscriber
	return subscriber, nil
}

// entry returns the place for a scope, which is empty unless the scope is known and current.
func (k *scopeCache) entry(key scopeKey, catalogIndex uint64) *cachedScope {
	if k.scopes == nil || k.catalogIndex != catalogIndex || len(k.scopes) >= cachedScopes {
		k.scopes, k.catalogIndex = map[scopeKey]*cachedScope{}, catalogIndex
	}
	cached := k.scopes[key]
	if cached == nil {
		cached = new(cachedScope)
		k.scopes[key] = cached
	}
	return cached
}

// admitSubscriber sets c.subscriber if the request has such rules. It refuses the request, and reports false, if they are invalid.
func (c *call) admitSubscriber(r *Request) bool {
	field := header.Get(r.Header, readrules.SubscriberField)
	if field == nil {
		return true
	}

	c.client = r.Client
	subscriber, err := c.api.scopes.parse(field)
	if err != nil {
		c.denyRead(r, fmt.Sprintf("%s: invalid header field %s: %v", readrules.Violation, readrules.SubscriberField, err))
		return false
	}
	c.subscriber = subscriber
	return true
}

// restrictTo sets c.reader to what c.subscriber means for a stream.
func (c *call) restrictTo(entry *meta.Stream, s Stream) { c.restrictWithin(0, entry, s) }

// restrictWithin is restrictTo, and accepts a search of the stored subjects that is up to a certain age.
func (c *call) restrictWithin(age time.Duration, entry *meta.Stream, s Stream) {
	if c.subscriber == nil {
		return
	}

	catalog, now := c.backend.Catalog(), c.api.step.Mono
	cached := c.api.scopes.entry(scopeKey{c.subscriber, entry.Group}, catalog.Applied())
	isNew := cached.scope == nil
	if isNew {
		current := catalog.ByGroup(entry.Group) // the request may have waited since it looked the stream up
		if current == nil {
			current = entry
		}
		c.chargeScope(current.Config)
		cached.scope = c.subscriber.Scope(current.Config, Origins(catalog, c.account, c.api.config.Domain))
	}

	if isNew || now-cached.searchedAt >= int64(age) {
		state := s.State()
		version := uint64(state.NumSubjects)
		if cached.scope.Opaque() {
			version = state.LastSeq
		}
		// One subject may have replaced another, which leaves their number as it was.
		if isNew || version != cached.version || now-cached.searchedAt >= int64(pullSearchInterval) {
			cached.rules, cached.searchedAt, cached.version = cached.scope.Rules(s), now, version
		}
	}
	c.reader = cached.rules
}

// chargeScope charges the account for comparing the rules with the subjects of a stream.
func (c *call) chargeScope(config *jsapi.StreamConfig) {
	entries := strings.Count(c.subscriber.String(), " ") + 1
	c.backend.Charge(c.account, cost.Of(entries*(len(config.Subjects)+len(config.Copied())), cost.Match))
}

// Origins finds the streams that the streams of an account copy. domain is that of this server.
func Origins(catalog *meta.Machine, account, domain string) readrules.Origins {
	return func(source *jsapi.StreamSource) *jsapi.StreamConfig {
		if e := source.External; e != nil && strings.TrimSuffix(e.APIPrefix, ".") != "$JS."+domain+".API" {
			return nil
		}
		if origin := catalog.Stream(account, source.Name); origin != nil {
			return origin.Config
		}
		return nil
	}
}

// restrictConfig refuses a normalized configuration with which a stream would copy what the user may not read.
func (c *call) restrictConfig(config *jsapi.StreamConfig) *jsapi.Error {
	if c.subscriber == nil {
		return nil
	}

	catalog := c.backend.Catalog()
	var old *jsapi.StreamConfig
	if entry := catalog.Stream(c.account, config.Name); entry != nil {
		old = entry.Config
	}
	c.chargeScope(config)
	if refusal := c.subscriber.CheckConfig(config, old, Origins(catalog, c.account, c.api.config.Domain)); refusal != "" {
		return readrules.Error(refusal)
	}
	return nil
}

// AdmitPullByAck holds the ack +NXT to the rules in its header, as if it were a pull request for a consumer. It refuses the ack, and reports
// false, if the user may not read all that the consumer delivers.
func (a *API) AdmitPullByAck(r *Request, entry *meta.Stream, s Stream, state *consumer.State) bool {
	c := a.call(&pullByAck, arguments{stream: entry.Name, consumer: state.Name()}, r)
	return c.admitSubscriber(r) && c.admitPull(r, entry, s, state)
}

// pullByAck stands for the ack +NXT, which has no endpoint.
var pullByAck endpoint

// admitPull refuses a pull request, and reports false, if the user may not read all that the consumer delivers.
func (c *call) admitPull(r *Request, entry *meta.Stream, s Stream, state *consumer.State) bool {
	c.restrictWithin(pullSearchInterval, entry, s)
	if c.hides(state) {
		c.denyRead(r, c.reader.Refusal(state.Config().Filters()...))
		return false
	}
	return true
}
