package mirror

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/stream"
	"weir/node/broker/bridge"
	"weir/spec/ident"
)

// An origin in another account or domain cannot see the configuration of its copy. So the copy records each mirror or source that an update
// has ended (stream.Departure), and its leaders repeat these steps until the origin has answered them all:
//
//  1. Wait until the remaining sources of that origin have their consumers, so that an interest stream keeps their messages.
//  2. Delete the consumers that are no longer used.
//  3. Release the jobs that were copied (release.go). Only an origin that has named its lineage knows that request.

// departureNanos is the delay before the first step. The update itself has sent a deletion, and requests of the ended source may be under way.
const departureNanos = int64(1e9)

// departure is the state of the follower that takes these steps at one origin.
type departure struct {
	// version is that of the last departure.
	version uint64
	// undeleted are the consumers of the ended links. idle is set once the first is known to serve no other source.
	undeleted []string
	idle      bool
	// sources are the index names of the sources whose spans have yet to move to follower.unreleased.
	sources []string
	// inbox takes the responses to all repetitions of one request, until unsubscribe is called. That is nil between requests.
	inbox       string
	unsubscribe func()
}

// cancel stops waiting for a response. d may be nil.
func (d *departure) cancel() {
	if d != nil && d.unsubscribe != nil {
		d.unsubscribe()
		d.unsubscribe = nil
	}
}

// originOf returns the origin of an ended link.
func originOf(ended stream.Departure) *jsapi.StreamSource {
	return &jsapi.StreamSource{Name: ended.Stream, External: &jsapi.ExternalStream{APIPrefix: ended.API}}
}

// departures returns a follower for each origin that has yet to confirm a departure of the stream.
func (c *Copier) departures(group ident.Group) (all []*follower) {
	into := c.env.Stream(group)
	copier := jsapi.Copier{Account: into.Account(), Domain: c.config.Domain, Config: into.Config()}
	nameFor := func(api, stream string) string { return api + "\n" + stream } // no source has such a name

	byName, byOrigin := map[string]*departure{}, map[string]*departure{}
	for _, ended := range into.Departures() {
		name := nameFor(ended.API, ended.Stream)
		if byName[name] == nil {
			byName[name] = &departure{}
			all = append(all, &follower{group: group, source: name, config: originOf(ended), departure: byName[name]})
		}
		d := byName[name]
		d.version = ended.Version
		d.undeleted = append(d.undeleted, copier.ConsumerName(ended.Source, ended.Namesakes))
		d.sources = append(d.sources, ended.Source)

		origin, _ := jsapi.SplitIndexName(ended.Source)
		byOrigin[origin] = d
	}

	// A job that a remaining source has acknowledged stays too, if an unused consumer was still waiting for it.
	for _, s := range into.Config().Sources {
		if s.External == nil {
			continue
		}
		if d := byName[nameFor(s.External.APIPrefix, s.Name)]; d != nil && !slices.Contains(d.sources, s.IndexName()) {
			d.sources = append(d.sources, s.IndexName())
		}
	}

	// So does a job of a source that has departed before, if the consumer of its successor was waiting for it at that release.
	if len(byOrigin) > 0 {
		for _, span := range into.FinishedSpans() {
			origin, _ := jsapi.SplitIndexName(span.Source)
			if d := byOrigin[origin]; d != nil && !slices.Contains(d.sources, span.Source) {
				d.sources = append(d.sources, span.Source)
			}
		}
	}
	return all
}

// depart takes the next step of a departure, or repeats the present one.
func (c *Copier) depart(f *follower) {
	d, into, copier := f.departure, c.env.Stream(f.group), c.copierOf(f.group)
	if copier == nil || !c.env.CanPropose(f.group) {
		c.retry(f)
		return
	}
	if len(d.undeleted) > 0 {
		c.deleteDeparted(f, copier)
		return
	}

	anonymous := func(s stream.SourceSpan) bool { return !isIdentity(binary.BigEndian.AppendUint64(nil, s.Incarnation)) }
	for ; len(f.unreleased) == 0 && len(d.sources) > 0; d.sources = d.sources[1:] {
		if into.FollowedLineage(d.sources[0]) != "" {
			f.unreleased = slices.DeleteFunc(into.SourceSpans(d.sources[0]), anonymous)
		}
	}
	if len(f.unreleased) > 0 {
		c.tell(f, releaseRequest(copier, f.config, f.unreleased[0]), func(*consumerResponse) { f.unreleased = f.unreleased[1:] })
		return
	}

	confirm := command.ConfirmDepartureArgs{API: f.config.External.APIPrefix, Stream: f.config.Name, Version: d.version}
	c.env.Propose(f.group, new(confirm.Command()), func(result *effect.Effect) {
		if result == nil || result.Err != nil {
			c.retry(f)
			return
		}
		c.end(f)
	})
}

// deleteDeparted deletes the consumer of the next ended link, unless a source uses it.
func (c *Copier) deleteDeparted(f *follower, copier *jsapi.Copier) {
	d := f.departure
	name := d.undeleted[0]
	next := func(*consumerResponse) { d.undeleted, d.idle = d.undeleted[1:], false }

	namesakes := slices.DeleteFunc(slices.Clone(c.followers[f.group]), func(o *follower) bool {
		return o.departure != nil || o.releases() || o.config.Name != f.config.Name
	})
	var heir *follower
	for _, o := range namesakes {
		own := copier.ConsumerAmong(o.config, len(namesakes)).Name
		if own == name {
			heir = o
		}
		awaited := sameAPI(o.config, f.config) || o == heir && o.config.External != nil
		if awaited && !o.external.hasConsumer(own) {
			c.retry(f)
			return
		}
	}

	switch {
	case heir == nil || d.idle:
		c.tell(f, bridge.Message{Subject: consumerAPI(f.config, "DELETE", name)}, next)
	case sameAPI(heir.config, f.config):
		next(nil)
		c.setAlarm(f, 1)
	case heir.external != nil && !heir.external.ready:
		c.retry(f)
	default:
		// Another prefix, or none, may lead to the same stream, and so to the same consumer.
		c.tell(f, bridge.Message{Subject: consumerAPI(f.config, "INFO", name)}, func(r *consumerResponse) {
			local := strings.HasPrefix(r.Config.DeliverSubject, jsapi.SourcingSubject(name, f.config.Name))
			external := heir.external != nil && heir.external.deliver == r.Config.DeliverSubject
			if r.Error != nil || r.PushBound || local || external {
				next(r)
				return
			}
			d.idle = heir.external == nil || heir.external.ready // otherwise its subject is changing
		})
	}
}

// sameAPI reports whether s is reached through the API of an external origin.
func sameAPI(s, external *jsapi.StreamSource) bool {
	return s.External != nil && s.External.APIPrefix == external.External.APIPrefix
}

// hasConsumer reports whether the origin has confirmed the consumer that was requested under a name. a may be nil.
func (a *external) hasConsumer(name string) bool {
	return a != nil && a.name != "" && (a.legacy || a.durableName() == name)
}

// releaseRequest returns the release of a span. It has the form of the request for the source's consumer, which is exported and permitted.
func releaseRequest(copier *jsapi.Copier, origin *jsapi.StreamSource, span stream.SourceSpan) bridge.Message {
	config := &jsapi.ConsumerConfig{Name: copier.ConsumerName(span.Source, false), Direct: true, Sourcing: true, AckPolicy: jsapi.AckNone}
	if _, filters := jsapi.SplitIndexName(span.Source); len(filters) == 1 && filters[0] != ">" {
		config.FilterSubject = filters[0]
	} else {
		config.FilterSubjects = filters
	}

	m := createRequest(origin, config)
	identity := binary.BigEndian.AppendUint64(nil, span.Incarnation)
	m.Header = header.Set(m.Header, header.StreamIdentity, string(identity))
	m.Header = header.Set(m.Header, header.Release, fmt.Sprint(span.First, span.Last, span.FirstTime, span.LastTime))
	return m
}

// tell sends a request of a departure. answered gets the response, unless that is an error which may pass.
func (c *Copier) tell(f *follower, m bridge.Message, answered func(*consumerResponse)) {
	d := f.departure
	if d.unsubscribe == nil {
		d.inbox = "$JS.M." + c.token()
		d.unsubscribe = c.env.Listen(f.group, d.inbox, func(m *bridge.Message) {
			d.cancel()
			var r consumerResponse
			if json.Unmarshal(m.Payload, &r) == nil && r.final() {
				answered(&r)
				f.failures = 0
			}
			c.retry(f)
		})
	}

	m.Reply = []byte(d.inbox)
	c.setAlarm(f, silenceNanos)
	c.env.Publish(f.group, &m)
}

// final reports whether repeating the request would be of no use.
func (r *consumerResponse) final() bool {
	return r.Error == nil || r.Error.Code == 400 || r.Error.Code == 404 || jsapi.CodeConsumerStreamIdentityMismatch.Is(r.Error)
}
