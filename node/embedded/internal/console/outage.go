package console

import (
	"slices"

	"weir/model/mqtt"
	"weir/node/monitor"
)

// Availability counts the streams that clients cannot use, and those that a page cannot describe.
type Availability struct {
	// Streams counts all streams of the cluster, whatever the page shows.
	Streams int `json:"streams"`
	// Unavailable counts those without a leader. Merging the reports adds those whose leader has no majority.
	Unavailable int `json:"unavailable"`
	// AtLeast is set if so many streams are unavailable that the counts of the servers could not be joined exactly.
	AtLeast bool `json:"at_least,omitempty"`
	// Named are the first of the unavailable streams.
	Named []StreamName `json:"named,omitempty"`
	// Unreported counts the streams of this page that no leader has described. Their consumers and MQTT sessions are unknown.
	Unreported int `json:"unreported"`
}

// StreamName identifies a stream. About is the stream in words, as in a problem.
type StreamName struct {
	AccountID string `json:"account_id"`
	Name      string `json:"name"`
	About     string `json:"about"`
}

// namesInBanner is the length of Availability.Named at which further streams are only counted.
const namesInBanner = 3

// name adds a stream to Named. The stream of the page comes first, so that its own page never leaves it out.
func (a *Availability) name(stream StreamName, s *selection) {
	switch {
	case slices.Contains(a.Named, stream):
	case stream.AccountID == s.Account && stream.Name == s.Stream:
		a.Named = slices.Insert(a.Named[:min(len(a.Named), namesInBanner-1)], 0, stream)
	case len(a.Named) < namesInBanner:
		a.Named = append(a.Named, stream)
	}
}

func (r *Stream) leaderless() bool { return r.Leader == "" && r.ledElsewhere == "" }

func (r *Stream) unreported(s *selection) bool {
	return r.leaderless() || slices.Contains(s.silent, r.ledElsewhere)
}

func (v *inventory) availability(s *selection, sets streamSets) Availability {
	name := s.Stream
	if s.View == sessionsView {
		name = mqtt.StreamName
	}

	a := Availability{Streams: len(v.streams)}
	for i := range v.streams {
		stream := &v.streams[i]
		// A new stream has no leader either, but its first election is not listed as a problem.
		if stream.leaderless() && v.troubles[object{account: stream.AccountID, stream: stream.Name}] != "" {
			a.Unavailable++
			a.name(StreamName{stream.AccountID, stream.Name, stream.Account + " > " + stream.Name}, s)
			sets.add(unavailableSet, stream.AccountID, stream.Name)
		}
		if stream.unreported(s) && within(s.Account, stream.AccountID) && within(name, stream.Name) {
			a.Unreported++
			sets.add(unreportedSet, stream.AccountID, stream.Name)
		}
	}
	return a
}

// addAvailability joins the counts of all servers. The problems must have been merged.
func (all *state) addAvailability(reports []*Report, s *selection) {
	a := &all.Availability
	a.Unavailable, a.Unreported = distinctStreams(reports, unavailableSet), distinctStreams(reports, unreportedSet)
	for _, r := range reports {
		// Each server with JetStream has counted the whole catalog.
		a.Streams = max(a.Streams, r.Availability.Streams)
		a.Unreported = max(a.Unreported, r.Availability.Unreported)
		a.Unavailable = max(a.Unavailable, r.Availability.Unavailable)
		a.AtLeast = a.AtLeast || len(reports) > 1 && r.Availability.Unavailable > setMax
		for _, stream := range r.Availability.Named {
			a.name(stream, s)
		}
	}

	// The leader of an idle stream does not step down when it loses its majority, and only that leader lists the problem.
	for _, p := range all.Problems {
		if p.Kind != monitor.ProblemNoQuorum {
			continue
		}
		example := StreamName{p.Account, asJSON(p.Stream), asJSON(p.About)}
		a.Unavailable += max(p.Streams, 1)
		// While a leader steps down, it may still report its stream, which another server has already counted.
		if slices.Contains(a.Named, example) {
			a.Unavailable--
		}
		a.name(example, s)
	}
	a.Unavailable = min(a.Unavailable, a.Streams)
}

// nameConsumers adds the consumers of a leaderless stream. The replica here may be behind, so it gives their names and no figures.
func (v *inventory) nameConsumers(stream *Stream, replica *monitor.Stream) {
	for i := range replica.Consumers {
		v.unknownConsumers = append(v.unknownConsumers, Consumer{
			Account: stream.Account, AccountID: stream.AccountID, Stream: stream.Name, Name: asJSON(replica.Consumers[i].Name),
			Trouble: true, Unknown: true,
		})
	}
}

// addUnknownConsumers lists the consumers of leaderless streams, except where a leader has been elected since and has reported them.
func (all *state) addUnknownConsumers(named []Consumer, s *selection) {
	reported := map[object]bool{}
	for _, c := range all.Consumers {
		reported[object{account: c.AccountID, stream: c.Stream}] = true
	}
	named = slices.DeleteFunc(slices.Clone(named), func(c Consumer) bool { return reported[object{account: c.AccountID, stream: c.Stream}] })

	rows, total, _ := page(named, s)
	all.Consumers = append(all.Consumers, rows...)
	all.ConsumersTotal += total
}
