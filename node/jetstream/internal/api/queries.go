package api

import (
	"cmp"
	"encoding/binary"
	"encoding/json"

	"weir/model/command"
	"weir/model/cost"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/spec/assert"
	"weir/spec/ident"
)

// queryResult is the answer to QueryInfo and QueryLimits: Info or a permanent error.
type queryResult struct {
	Info  *jsapi.StreamInfo `json:"info,omitempty"`
	Error *jsapi.Error      `json:"error,omitempty"`
	// SameConfig says that Info.Config was left out, because it is the version that the asking server has.
	SameConfig bool `json:"same_config,omitempty"`
	// Staged answers QueryTrim.
	Staged *jsapi.StageResponse `json:"staged,omitempty"`
}

// usage is the resource usage of one stream, in the answer to QueryUsage. Of two answers for a stream, the one with the higher index is
// newer. One more element, without a group, has the server's counts of the account's requests.
type usage struct {
	Group     ident.Group `json:"group"`
	Index     uint64      `json:"index"`
	Bytes     uint64      `json:"bytes"`
	Consumers int         `json:"consumers"`
	// InLowerTiers has, by their replicas, those of Consumers that ask for fewer than the stream has.
	InLowerTiers [jsapi.ReplicasMax]int `json:"in_lower_tiers,omitzero"`

	API *jsapi.APIStats `json:"api,omitempty"`
}

// HandleQuery answers a query that another server asked, or this one itself. It calls done once, now or later, with nil
// when this server is not (yet) the one to ask.
func (a *API) HandleQuery(q *Query, done func(answer []byte)) {
	switch q.Topic {
	case QueryInfo:
		a.handleInfoQuery(q, done)
	case QueryLimits:
		a.checkConsumerLimits(q.Group, q.Body, func(err *jsapi.Error) { reply(done, queryResult{Error: err}) })
	case QueryDeleted:
		group, index, ok := parseChange(q.Body)
		if !ok {
			done(nil)
			return
		}
		a.backend.AwaitDeleted(group, index, func(known bool) {
			if !known {
				done(nil)
				return
			}
			done([]byte("{}"))
		})
	case QueryErasure:
		done(a.handleErasureQuery(q))
	case QueryQuorum:
		a.backend.ConfirmLeadership(q.Group, func(ok bool) {
			if !ok {
				done(nil)
				return
			}
			done([]byte("{}"))
		})
	case QueryRestore:
		a.handleRestoreQuery(q, func(err *jsapi.Error) { reply(done, queryResult{Error: err}) })
	case QueryTrim:
		a.handleTrimQuery(q, func(result queryResult) { reply(done, result) })
	case QueryRescue:
		a.backend.HandleRescueQuery(q.Body, done)
	case QueryMoment:
		done(jsapi.AppendJSON(nil, a.handleMomentQuery(q)))
	case QueryRouted:
		a.handleRoutedQuery(q, done)
	case QueryUsage:
		var answer []byte
		if !a.guarded([]byte(q.Topic), func() { answer = jsapi.AppendJSON(nil, a.usage(q.Account)) }) {
			answer = nil
		}
		done(answer)
	default:
		done(nil) // a query of a later version
	}
}

// handleInfoQuery answers QueryInfo. A configuration can be large and a list asks for hundreds, so it is only sent if needed.
func (a *API) handleInfoQuery(q *Query, done func([]byte)) {
	entry := a.backend.Catalog().ByGroup(q.Group)
	known, n := binary.Uvarint(q.Body)
	a.streamInfo(q.Group, q.Version, func(info *jsapi.StreamInfo, err *jsapi.Error) {
		answer := queryResult{Info: info, Error: err}
		if s, ok := a.backend.Stream(q.Group); ok && info != nil && n > 0 && s.ConfigVersion() == known {
			info.Config, answer.SameConfig = jsapi.StreamConfig{}, true
		}
		reply(func(encoded []byte) {
			if entry != nil {
				a.backend.Charge(entry.Account, cost.Response+cost.Of(len(encoded), cost.EncodeByte))
			}
			done(encoded)
		}, answer)
	})
}

func reply(done func([]byte), answer queryResult) {
	if transient(answer.Error) {
		done(nil)
		return
	}
	done(jsapi.AppendJSON(nil, answer))
}

// transient reports whether an error is transient: the query should be retried, here or on another server.
func transient(err *jsapi.Error) bool {
	return jsapi.CodeClusterNotAvail.Is(err) || jsapi.CodeStreamOffline.Is(err) || jsapi.CodeClusterNotLeader.Is(err)
}

// info fetches the stream's info from its leader, once the leader has the given configuration version. On timeout, done gets a "not
// available" error.
func (c *call) info(entry *meta.Stream, version uint64, wait int64, done func(*jsapi.StreamInfo, *jsapi.Error)) {
	if !c.api.clustered() || c.backend.Leads(entry.Group) {
		c.api.streamInfo(entry.Group, version, func(info *jsapi.StreamInfo, err *jsapi.Error) {
			if c.api.clustered() && transient(err) {
				c.queryInfo(entry, version, wait, done) // the leadership moved meanwhile
				return
			}
			done(info, err)
		})
		return
	}
	c.queryInfo(entry, version, wait, done)
}

func (c *call) queryInfo(entry *meta.Stream, version uint64, wait int64, done func(*jsapi.StreamInfo, *jsapi.Error)) {
	config := entry.Config
	q := &Query{
		Topic: QueryInfo, Account: entry.Account, Group: entry.Group, Version: version, Body: binary.AppendUvarint(nil, entry.Version), WaitNanos: wait,
	}
	c.backend.Query(q, func(answer []byte) {
		var got queryResult
		c.backend.Charge(c.account, cost.Of(len(answer), cost.DecodeByte))
		if answer == nil || json.Unmarshal(answer, &got) != nil || got.Info == nil && got.Error == nil {
			got.Error = c.orGone(entry, jsapi.CodeClusterNotAvail.Err())
		}
		if got.SameConfig && got.Info != nil {
			got.Info.Config = *config
		} else if got.Info != nil && got.Info.Config.HasStartTime() {
			var raw struct{ Info json.RawMessage }
			_ = json.Unmarshal(answer, &raw) // it has just been decoded
			got.Info.Config.KeepSpelling(raw.Info)
		}
		done(got.Info, got.Error)
	})
}

// streamInfo calls done with the info of a stream that this node leads.
func (a *API) streamInfo(group ident.Group, version uint64, done func(*jsapi.StreamInfo, *jsapi.Error)) {
	entry := a.backend.Catalog().ByGroup(group)
	if entry == nil || entry.Version < version {
		done(nil, jsapi.CodeClusterNotAvail.Err()) // this node's catalog is behind
		return
	}
	a.backend.Barrier(group, "", 0, func(err *jsapi.Error) {
		s, ok := a.backend.Stream(group)
		switch {
		case a.backend.Catalog().ByGroup(group) == nil:
			done(nil, jsapi.CodeStreamNotFound.Err())
		case err != nil:
			done(nil, err)
		case !ok:
			done(nil, jsapi.CodeStreamOffline.Err())
		case s.ConfigVersion() < version:
			a.takeOver(group, version, done)
		default:
			done(a.described(entry, s))
		}
	})
}

// takeOver brings the group of an updated stream to the newest configuration of the catalog and describes it.
func (a *API) takeOver(group ident.Group, version uint64, done func(*jsapi.StreamInfo, *jsapi.Error)) {
	entry := a.backend.Catalog().ByGroup(group)
	assert.True(entry != nil && entry.Version >= version, "the catalog has the version that is to be taken over", version)
	put := command.PutStreamArgs{Config: entry.JSON, Version: entry.Version}.Command()
	a.backend.Propose(group, &put, func(r *effect.Effect) {
		s, ok := a.backend.Stream(group)
		switch {
		case a.backend.Catalog().ByGroup(group) == nil:
			done(nil, jsapi.CodeStreamNotFound.Err())
		case r.Err != nil:
			done(nil, r.Err)
		case !ok:
			done(nil, jsapi.CodeStreamOffline.Err())
		default:
			done(a.described(entry, s))
		}
	})
}

// checkConsumerLimits checks the consumer limits of an encoded configuration against the existing consumers and calls done with the result.
func (a *API) checkConsumerLimits(group ident.Group, body []byte, done func(*jsapi.Error)) {
	var config jsapi.StreamConfig
	if json.Unmarshal(body, &config) != nil {
		done(jsapi.CodeBadRequest.Err())
		return
	}
	a.backend.Barrier(group, "", 0, func(err *jsapi.Error) {
		s, ok := a.backend.Stream(group)
		switch {
		case err != nil:
			done(err)
		case !ok:
			done(jsapi.CodeStreamOffline.Err())
		default:
			done(cmp.Or(checkConsumerLimits(&config, s), checkSessionStream(&config, s)))
		}
	})
}

// checkLimits checks a new stream configuration against the stream's consumers and MQTT sessions, and calls done with the result.
func (c *call) checkLimits(entry *meta.Stream, config *jsapi.StreamConfig, done func(*jsapi.Error)) {
	if !c.api.clustered() {
		c.current(entry, func(s Stream) { done(cmp.Or(checkConsumerLimits(config, s), checkSessionStream(config, s))) })
		return
	}
	if !config.ConsumerLimits.Changes(entry.Config.ConsumerLimits) && !changesSessionLimits(entry.Config, config) {
		done(nil)
		return
	}
	q := &Query{Topic: QueryLimits, Account: entry.Account, Group: entry.Group, Body: config.AppendJSON(nil), WaitNanos: createWaitNanos}
	c.backend.Query(q, func(answer []byte) {
		var got queryResult
		if answer == nil || json.Unmarshal(answer, &got) != nil {
			got.Error = c.orGone(entry, jsapi.CodeClusterNotAvail.Err())
		}
		done(got.Error)
	})
}
