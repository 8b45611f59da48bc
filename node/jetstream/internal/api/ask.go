package api

import (
	"encoding/binary"
	"encoding/json"
	"slices"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/spec/assert"
	"weir/spec/ident"
)

// asked is the answer to AskInfo and AskLimits: Info or a permanent error.
type asked struct {
	Info  *jsapi.StreamInfo `json:"info,omitempty"`
	Error *jsapi.Error      `json:"error,omitempty"`
	// SameConfig says that Info.Config was left out, because it is the version that the asking server has.
	SameConfig bool `json:"same_config,omitempty"`
}

// usage is the resource usage of one stream, in the answer to AskUsage. Of two answers for a stream, the one with the higher index is
// newer.
type usage struct {
	Group     ident.Group `json:"group"`
	Index     uint64      `json:"index"`
	Bytes     uint64      `json:"bytes"`
	Consumers int         `json:"consumers"`
}

// Answer answers a question that another server asked, or this one itself. It calls done once, now or later, with nil
// when this server is not (yet) the one to ask.
func (a *API) Answer(q *Question, done func(answer []byte)) {
	switch q.What {
	case AskInfo:
		a.answerInfo(q, done)
	case AskLimits:
		a.checkConsumerLimits(q.Group, q.Body, func(err *jsapi.Error) { reply(done, asked{Error: err}) })
	case AskEnded:
		group, index, ok := parseChange(q.Body)
		if !ok {
			done(nil)
			return
		}
		a.backend.Ended(group, index, func(known bool) {
			if !known {
				done(nil)
				return
			}
			done([]byte("{}"))
		})
	case AskMajority:
		a.backend.Consult(q.Group, func(ok bool) {
			if !ok {
				done(nil)
				return
			}
			done([]byte("{}"))
		})
	case AskRestore:
		a.answerRestore(q, func(err *jsapi.Error) { reply(done, asked{Error: err}) })
	case AskRescue:
		a.backend.AnswerRescue(q.Body, done)
	case AskRouted:
		a.answerRouted(q, done)
	case AskUsage:
		var answer []byte
		if !a.guarded(q.What, func() { answer = jsapi.AppendJSON(nil, a.usage(q.Account)) }) {
			answer = nil
		}
		done(answer)
	default:
		done(nil) // a question of a later version
	}
}

// answerInfo answers AskInfo. A configuration can be large and a list asks for hundreds, so it is only sent if needed.
func (a *API) answerInfo(q *Question, done func([]byte)) {
	entry := a.backend.Catalog().ByGroup(q.Group)
	known, n := binary.Uvarint(q.Body)
	a.streamInfo(q.Group, q.Version, func(info *jsapi.StreamInfo, err *jsapi.Error) {
		answer := asked{Info: info, Error: err}
		if s, ok := a.backend.Stream(q.Group); ok && info != nil && n > 0 && s.ConfigVersion() == known {
			info.Config, answer.SameConfig = jsapi.StreamConfig{}, true
		}
		reply(func(encoded []byte) {
			if entry != nil {
				a.backend.Charge(entry.Account, answerNanos+int64(len(encoded))*writeNanos)
			}
			done(encoded)
		}, answer)
	})
}

func reply(done func([]byte), answer asked) {
	if transient(answer.Error) {
		done(nil)
		return
	}
	done(jsapi.AppendJSON(nil, answer))
}

// transient reports whether an error is transient: the question should be retried, here or on another server.
func transient(err *jsapi.Error) bool {
	return jsapi.CodeClusterNotAvail.Is(err) || jsapi.CodeStreamOffline.Is(err) || jsapi.CodeClusterNotLeader.Is(err)
}

// info fetches the stream's info from its leader, once the leader has the given configuration version. On timeout, done gets a "not
// available" error.
func (c *call) info(entry *meta.Stream, version uint64, wait int64, done func(*jsapi.StreamInfo, *jsapi.Error)) {
	if !c.api.clustered() || c.backend.Leads(entry.Group) {
		c.api.streamInfo(entry.Group, version, func(info *jsapi.StreamInfo, err *jsapi.Error) {
			if c.api.clustered() && transient(err) {
				c.askInfo(entry, version, wait, done) // the leadership moved meanwhile
				return
			}
			done(info, err)
		})
		return
	}
	c.askInfo(entry, version, wait, done)
}

func (c *call) askInfo(entry *meta.Stream, version uint64, wait int64, done func(*jsapi.StreamInfo, *jsapi.Error)) {
	config := entry.Config
	q := &Question{
		What: AskInfo, Account: entry.Account, Group: entry.Group, Version: version, Body: binary.AppendUvarint(nil, entry.Version), WaitNanos: wait,
	}
	c.backend.Ask(q, func(answer []byte) {
		var got asked
		c.backend.Charge(c.account, int64(len(answer))*readNanos)
		if answer == nil || json.Unmarshal(answer, &got) != nil || got.Info == nil && got.Error == nil {
			got.Error = c.orGone(entry, jsapi.CodeClusterNotAvail.Err())
		}
		if got.SameConfig && got.Info != nil {
			got.Info.Config = *config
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
			done(checkConsumerLimits(&config, s))
		}
	})
}

// checkLimits checks a new stream configuration against the stream's consumers and calls done with the result.
func (c *call) checkLimits(entry *meta.Stream, config *jsapi.StreamConfig, done func(*jsapi.Error)) {
	if !c.api.clustered() {
		c.current(entry, func(s Stream) { done(checkConsumerLimits(config, s)) })
		return
	}
	if !config.ConsumerLimits.Changes(entry.Config.ConsumerLimits) {
		done(nil)
		return
	}
	q := &Question{What: AskLimits, Account: entry.Account, Group: entry.Group, Body: config.AppendJSON(nil), WaitNanos: createWaitNanos}
	c.backend.Ask(q, func(answer []byte) {
		var got asked
		if answer == nil || json.Unmarshal(answer, &got) != nil {
			got.Error = c.orGone(entry, jsapi.CodeClusterNotAvail.Err())
		}
		done(got.Error)
	})
}

// Ended calls done once enough servers know of a stream's deletion, at the given catalog index, that the rest cannot serve the stream. The
// deletion must not be confirmed earlier. On timeout, done gets the missing servers. An absent server that was removed or replaced is not
// counted: by removing it, the operator asserted that it serves no clients. A leader with a read lease needs no majority, so Ended also
// waits for leases to expire unless all servers know.
func (a *API) Ended(entry *meta.Stream, index uint64, done func(missing []ident.Server)) {
	if !a.clustered() {
		done(nil)
		return
	}
	servers, gone := a.holders(entry)
	// A settled placement needs a majority to serve. During a membership change any single member may be a majority.
	wanted := len(servers)
	if entry.IsSettled() {
		wanted -= (len(servers) + gone) / 2
	}
	open, unaware := len(servers), slices.Clone(servers)
	if wanted <= 0 {
		a.backend.LeasesEnd(func() { done(nil) })
		return
	}
	told := false
	ended := func() {
		if !told {
			told = true
			done(nil)
		}
	}
	for _, server := range servers {
		q := &Question{
			What: AskEnded, Account: entry.Account, Server: server, Body: encodeChange(entry.Group, index), WaitNanos: createWaitNanos,
		}
		a.backend.Ask(q, func(answer []byte) {
			open--
			if answer != nil {
				wanted--
				unaware = slices.DeleteFunc(unaware, func(s ident.Server) bool { return s == server })
			}
			switch {
			case len(unaware) == 0:
				ended()
			case wanted == 0 && answer != nil:
				a.backend.LeasesEnd(ended)
			case wanted > 0 && open < wanted && open+1 >= wanted && answer == nil:
				done(unaware)
			}
		})
	}
}

// holders returns the servers that may have a replica of a stream, and the number of former holders that have left the cluster.
func (a *API) holders(entry *meta.Stream) (servers []ident.Server, gone int) {
	online := a.backend.Servers()
	var seen []ident.Server
	for _, r := range slices.Concat(entry.Replicas, entry.Former) {
		if slices.Contains(seen, r.Server) {
			continue
		}
		seen = append(seen, r.Server)
		if s := a.backend.Catalog().Server(r.Server); s != nil && s.Removed && !slices.Contains(online, r.Server) {
			gone++
			continue
		}
		servers = append(servers, r.Server)
	}
	return servers, gone
}

// usage returns the usage of the account's streams that this node leads.
func (a *API) usage(account string) []usage {
	list := []usage{}
	for _, entry := range a.backend.Catalog().Streams(account) {
		if a.backend.Leads(entry.Group) {
			if s, ok := a.backend.Stream(entry.Group); ok {
				state := s.State()
				list = append(list, usage{entry.Group, s.Applied(), state.Bytes, state.Consumers})
			}
		}
	}
	return list
}
