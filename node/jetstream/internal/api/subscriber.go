package api

import (
	"cmp"
	"fmt"
	"math"
	"strings"

	"weir/model/consumer"
	"weir/model/cost"
	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/model/readrules"
	"weir/model/rules"
	"weir/node/jetstream/internal/api/msgget"
)

// The request of a user without check_reads carries the user's subscribe rules too, and those of each leaf link on its way. What they
// mean depends on the subjects of the stream; see readrules.Scope. So each handler that reads a stream first calls restrictTo, and waits
// if that has yet to search the stream. The checks of reader.go then apply.

// requester is one of the users whose subscribe rules a request carries.
type requester struct {
	subscriber *readrules.Subscriber
	// survey is nil until the request needs it. A waiting request holds on to it, so that its search ends even if the cache starts over.
	survey *cachedSurvey
}

// hiding returns readrules.Scope.Hiding for the stream, once restrictTo has been ready.
func (u requester) hiding() *readrules.Rules { return u.survey.survey.Scope().Hiding() }

// denying returns rules with all that is denied to the requesters in the stream, or nil, once restrictTo has been ready. Unlike c.reader,
// they do not depend on which subjects are stored now.
func (c *call) denying() (all *readrules.Rules) {
	for _, user := range c.requesters {
		all = readrules.Both(user.survey.survey.Scope().Denying(), all)
	}
	return all
}

// hiddenIn returns the generic entries of the requesters that deny keys which some filters select, once restrictTo has been ready.
func (c *call) hiddenIn(filters []string) (hidden []string) {
	for _, user := range c.requesters {
		hidden = append(hidden, user.hiding().DeniedIn(filters)...)
	}
	return hidden
}

var errTooManyRequesters = fmt.Errorf("it has the rules of more than %d users", readrules.UsersMax)

// admitSubscribers sets c.requesters. It refuses the request, and reports false, if their rules are invalid.
func (c *call) admitSubscribers(r *Request) bool {
	if len(r.Header) == 0 || !header.Has(r.Header, readrules.SubscriberField) {
		return true
	}

	c.client, c.requesters = r.Client, c.oneRequester[:0]
	for value := range readrules.SubscriberValues(r.Header) {
		subscriber, work, err := c.api.readRules.parseSubscriber(value)
		c.backend.Charge(c.account, work)
		if err == nil && len(c.requesters) == readrules.UsersMax {
			err = errTooManyRequesters
		}
		if err != nil {
			c.denyRead(r, fmt.Sprintf("%s: invalid header field %s: %v", readrules.Violation, readrules.SubscriberField, err))
			return false
		}
		c.requesters = append(c.requesters, requester{subscriber: subscriber})
	}
	return true
}

// rulesHeader returns a header with the rules of the request, or nil.
func (c *call) rulesHeader() (hdr []byte) {
	if c.checked {
		hdr = header.Append(nil, readrules.Field, c.checkedRules.String())
	}
	for _, user := range c.requesters {
		hdr = user.subscriber.AppendTo(hdr)
	}
	return hdr
}

// restrictTo sets c.reader to what all rules of the request mean for the present state of a stream. It reports false if it has yet to
// search more of the stream. The caller must then try again in a later turn of the account.
func (c *call) restrictTo(entry *meta.Stream, s Stream) (ready bool) {
	if len(c.requesters) == 0 {
		return true
	}

	// The search has to gain on the publishers, so each slice is longer by what they have stored since the one before.
	_, last := s.SubjectAfter(math.MaxUint64)
	budget := msgget.ScaledBudget(s, scanBudget)
	if c.searching && last > c.searchedAt {
		budget += int(min(last-c.searchedAt, math.MaxInt32))
	}

	ready = c.restrictWithin(budget, entry, s)
	c.searching, c.searchedAt = !ready, last
	return ready
}

// restrictWithin is restrictTo with a budget for readrules.Survey.Step.
func (c *call) restrictWithin(budget int, entry *meta.Stream, s Stream) (ready bool) {
	reader := c.checkedRules
	for i := range c.requesters {
		cached := c.surveyOf(&c.requesters[i], entry, s)
		if !cached.complete || cached.applied != s.Applied() {
			// The requests of a burst must not do one slice each in the same step.
			mayStall := !cached.complete && cached.applied != 0 && !c.searching
			if mayStall && !c.backend.Turn(c.account) {
				return false
			}

			var examined int
			cached.rules, examined, cached.complete = cached.survey.Step(s, budget)
			cached.applied = s.Applied()
			c.backend.Charge(c.account, cost.Of(examined, cost.Visit))
		}
		if !cached.complete {
			return false
		}

		listed := cached.survey.Listed()
		if listed != nil && !c.allowListsBind() {
			listed = listed.OnTrial(c.unlistedReporter(c.requesters[i].subscriber, entry.Name))
		}
		reader = readrules.Both(cached.rules, readrules.Both(listed, reader))
	}
	c.reader = reader
	return true
}

func (c *call) allowListsBind() bool { return c.backend.Version().Has(rules.AllowListsBindBySubject) }

// unlistedReporter returns a function which tells the operator that a request succeeds only because the upgrade is not finalized. That
// function may outlast the call.
func (c *call) unlistedReporter(subscriber *readrules.Subscriber, stream string) func(needed string) {
	step, account, client := c.api.step, c.account, c.client
	return func(needed string) {
		step.Unlisted(account, subscriber.String(), stream, func() (user, entry string) {
			// Another server does not describe the client of each pull request or direct get, so its rules have to identify it.
			if client != nil {
				user = client().User
			}
			return cmp.Or(user, "with the rules "+subscriber.String()), needed
		})
	}
}

// surveyOf returns the survey of a stream for one user, with a scope that is up to date.
func (c *call) surveyOf(user *requester, entry *meta.Stream, s Stream) *cachedSurvey {
	if user.survey == nil || user.survey.stream != entry.Group {
		user.survey = c.api.readRules.survey(surveyKey{user.subscriber, entry.Group})
	}
	cached, catalog := user.survey, c.backend.Catalog()

	// A rescue or a replica that is built anew can have other messages under the sequences that the survey has read.
	if epoch := s.Epoch().ID; epoch != cached.epoch || s.Applied() < cached.applied {
		cached.epoch = epoch
		if cached.survey != nil {
			cached.restart(cached.survey.Scope())
		}
	}
	if cached.survey != nil && cached.catalogIndex == catalog.Applied() {
		return cached
	}

	if current := catalog.ByGroup(entry.Group); current != nil {
		entry = current // the request may have waited since it looked the stream up
	}
	c.chargeScope(user.subscriber, entry.Config)
	scope := user.subscriber.Scope(entry.Config, c.readCluster(s.Scale()))
	// Most changes of the catalog concern other streams, and must not have this one searched again.
	if cached.survey == nil || !cached.survey.Scope().Equal(scope) {
		cached.restart(scope)
	}
	cached.catalogIndex = catalog.Applied()
	return cached
}

// withReadable is withStream for a handler that needs c.reader.
func (c *call) withReadable(then func(*meta.Stream, Stream)) {
	c.withStream(func(entry *meta.Stream, s Stream) { c.whenRestricted(entry, s, then) })
}

// whenRestricted calls then once restrictTo is ready, or refuses the request.
func (c *call) whenRestricted(entry *meta.Stream, s Stream, then func(*meta.Stream, Stream)) {
	if c.restrictTo(entry, s) {
		then(entry, s)
		return
	}

	seen := s.Applied()
	resume := func() {
		// The state only gets newer, so the request needs another barrier only if this server has lost the stream meanwhile.
		if s, held := c.backend.Stream(entry.Group); held && s.Applied() >= seen {
			c.whenRestricted(entry, s, then)
		} else {
			c.withReadable(then)
		}
	}
	if !c.backend.Later(c.account, c.bytes, resume) {
		c.overloaded()
	}
}

// restrictOrRetry is restrictTo for an endpoint that handles its requests directly. If it reports false, the request starts over later.
func (c *call) restrictOrRetry(r *Request, entry *meta.Stream, s Stream) (ready bool) {
	isCopy := c.searching
	if c.restrictTo(entry, s) {
		return true
	}
	if !isCopy {
		r = r.copied()
	}
	c.handleLater(r, 0)
	return false
}

// chargeScope charges the account for comparing the rules with the subjects of a stream.
func (c *call) chargeScope(subscriber *readrules.Subscriber, config *jsapi.StreamConfig) {
	subjects := len(config.Subjects) + len(config.Copied())
	c.backend.Charge(c.account, cost.Of(subscriber.Len()+min(subscriber.Len(), readrules.EntriesMax)*subjects, cost.Match))
}

func (c *call) readCluster(scale consumer.Scale) readrules.Cluster {
	return readrules.Cluster{Origins: Origins(c.backend.Catalog(), c.account, c.api.config.Domain), Scale: scale}
}

// Origins returns readrules.Cluster.Origins for the streams of an account. domain is that of this server.
func Origins(catalog *meta.Machine, account, domain string) func(*jsapi.StreamSource) *jsapi.StreamConfig {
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

// restrictConfig refuses a normalized configuration with which a stream would copy what a user of the request may not read. It also
// sets c.hidden. The caller adds those patterns, because a request that only declares an existing stream must not differ from it by them.
func (c *call) restrictConfig(config *jsapi.StreamConfig) *jsapi.Error {
	for _, user := range c.requesters {
		var old *jsapi.StreamConfig
		if entry := c.backend.Catalog().Stream(c.account, config.Name); entry != nil {
			old = entry.Config
		}
		c.chargeScope(user.subscriber, config)
		if refusal := user.subscriber.CheckConfig(config, old, c.readCluster(0)); refusal != "" {
			return readrules.Error(refusal)
		}
		if needed, refusal := user.subscriber.CheckListed(config, old, c.readCluster(0)); refusal != "" {
			if c.allowListsBind() {
				return readrules.Error(refusal)
			}
			c.unlistedReporter(user.subscriber, config.Name)(needed)
		}
		c.hidden = append(c.hidden, user.subscriber.HiddenIn(config, old, c.readCluster(0))...)
	}

	if len(c.hidden) > 0 && config.Hiding(c.hidden).CheckMetadataSize() != nil {
		return readrules.Error(readrules.Violation + ": the metadata has no room for the user's deny rules, which the stream must record; " +
			"narrow the source of the subject transform or of republish, or combine the rules with wildcards")
	}
	return nil
}

// AdmitPullByAck refuses the ack +NXT, and reports false, if the rules in its header are known to forbid a pull request for the consumer.
// An ack cannot wait for a search of the stream, so the caller must still pass the ack's pull request to Handle.
func (a *API) AdmitPullByAck(r *Request, entry *meta.Stream, s Stream, state *consumer.State) bool {
	c := a.call(&pullByAck, arguments{stream: []byte(entry.Name), consumer: []byte(state.Name())}, r)
	return c.admitSubscribers(r) && (!c.restrictTo(entry, s) || c.admitPull(r, state))
}

// pullByAck stands for the ack +NXT, which has no endpoint.
var pullByAck endpoint

// admitPull refuses a pull request, and reports false, if c.reader does not allow all that the consumer delivers.
func (c *call) admitPull(r *Request, state *consumer.State) bool {
	if c.hides(state) {
		c.denyRead(r, c.reader.Refusal(state.Config().Filters()...))
		return false
	}
	return true
}
