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

// departure is the task that takes these steps at one origin.
type departure struct {
	lifecycle
	origin *jsapi.StreamSource
	// version is that of the last departure.
	version uint64
	// undeleted are the consumers of the ended links. idle is set once the first is known to serve no other source.
	undeleted []string
	idle      bool
	// sources are the index names of the sources whose spans have yet to move to unreleased.
	sources    []string
	unreleased []stream.SourceSpan
	// inbox takes the responses to all repetitions of one request, until unsubscribe is called. That is nil between requests.
	inbox       string
	unsubscribe func()
}

// cancel stops waiting for a response.
func (d *departure) cancel() {
	if d.unsubscribe != nil {
		d.unsubscribe()
		d.unsubscribe = nil
	}
}

func (d *departure) cleanUp(*Copier) { d.cancel() }

// originOf returns the origin of an ended link.
func originOf(ended stream.Departure) *jsapi.StreamSource {
	return &jsapi.StreamSource{Name: ended.Stream, External: &jsapi.ExternalStream{APIPrefix: ended.API}}
}

// departures returns a task for each origin that has yet to confirm a departure of the stream.
func (c *Copier) departures(group ident.Group) (all []*departure) {
	into := c.env.Stream(group)
	copier := jsapi.Copier{Account: into.Account(), Domain: c.config.Domain, Config: into.Config()}
	nameFor := func(api, stream string) string { return api + "\n" + stream } // no source has such a name

	byName, byOrigin := map[string]*departure{}, map[string]*departure{}
	for _, ended := range into.Departures() {
		name := nameFor(ended.API, ended.Stream)
		if byName[name] == nil {
			byName[name] = &departure{lifecycle: lifecycle{group: group, source: name}, origin: originOf(ended)}
			all = append(all, byName[name])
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

// ask takes the next step of a departure, or repeats the present one.
func (d *departure) ask(c *Copier) {
	if c.heldBack(d.group) {
		return
	}
	into, copier := c.env.Stream(d.group), c.copierOf(d.group)
	if copier == nil || !c.env.CanPropose(d.group) {
		c.backOff(d)
		return
	}
	if len(d.undeleted) > 0 {
		d.deleteNext(c, copier)
		return
	}

	anonymous := func(s stream.SourceSpan) bool { return !isIdentity(binary.BigEndian.AppendUint64(nil, s.Incarnation)) }
	for ; len(d.unreleased) == 0 && len(d.sources) > 0; d.sources = d.sources[1:] {
		if into.FollowedLineage(d.sources[0]) != "" {
			d.unreleased = slices.DeleteFunc(into.SourceSpans(d.sources[0]), anonymous)
		}
	}
	if len(d.unreleased) > 0 {
		d.tell(c, releaseRequest(copier, d.origin, d.unreleased[0]), func(*consumerResponse) { d.unreleased = d.unreleased[1:] })
		return
	}

	confirm := command.ConfirmDepartureArgs{API: d.origin.External.APIPrefix, Stream: d.origin.Name, Version: d.version}
	c.env.Propose(d.group, new(confirm.Command()), func(result *effect.Effect) {
		if result == nil || result.Err != nil {
			c.backOff(d)
			return
		}
		c.end(d)
	})
}

// deleteNext deletes the consumer of the next ended link, unless a source uses it.
func (d *departure) deleteNext(c *Copier, copier *jsapi.Copier) {
	name := d.undeleted[0]
	next := func(*consumerResponse) { d.undeleted, d.idle = d.undeleted[1:], false }

	namesakes := slices.DeleteFunc(c.followers(d.group), func(o *follower) bool { return o.config.Name != d.origin.Name })
	var heir *follower
	for _, o := range namesakes {
		own := copier.ConsumerAmong(o.config, len(namesakes)).Name
		if own == name {
			heir = o
		}
		awaited := sameAPI(o.config, d.origin) || o == heir && o.config.External != nil
		if awaited && !o.external.hasConsumer(own) {
			c.backOff(d)
			return
		}
	}

	switch {
	case heir == nil || d.idle:
		d.tell(c, bridge.Message{Subject: consumerAPI(d.origin, "DELETE", name)}, next)
	case sameAPI(heir.config, d.origin):
		next(nil)
		c.setAlarm(d, 1)
	case heir.external != nil && !heir.external.ready:
		c.backOff(d)
	default:
		// Another prefix, or none, may lead to the same stream, and so to the same consumer.
		d.tell(c, bridge.Message{Subject: consumerAPI(d.origin, "INFO", name)}, func(r *consumerResponse) {
			local := strings.HasPrefix(r.Config.DeliverSubject, jsapi.SourcingSubject(name, d.origin.Name))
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
func (d *departure) tell(c *Copier, m bridge.Message, answered func(*consumerResponse)) {
	if d.unsubscribe == nil {
		d.inbox = c.newInbox()
		d.unsubscribe = c.env.Listen(d.group, d.inbox, func(m *bridge.Message) {
			d.cancel()
			var r consumerResponse
			if json.Unmarshal(m.Payload, &r) == nil && r.final() {
				answered(&r)
				d.noteSuccess()
			}
			c.backOff(d)
		})
	}

	m.Reply = []byte(d.inbox)
	c.setAlarm(d, silenceNanos)
	c.env.Publish(d.group, &m)
}

// final reports whether repeating the request would be of no use.
func (r *consumerResponse) final() bool {
	return r.Error == nil || r.Error.Code == 400 || r.Error.Code == 404 || jsapi.CodeConsumerStreamIdentityMismatch.Is(r.Error)
}
