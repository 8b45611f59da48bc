package console

import (
	"slices"

	"weir/model/mqtt"
	"weir/node/monitor"
)

// Availability is one server's own view of the streams, in its Report. The server may be wrong about other servers, so a page never gets it.
type Availability struct {
	// Streams counts all streams of the cluster, whatever the page shows.
	Streams int `json:"streams"`
	// Unavailable counts those of which the server reaches no leader, and those that it leads without a majority. Named are the first of them.
	Unavailable int         `json:"unavailable"`
	Named       streamNames `json:"named,omitempty"`
	// Unreported counts the streams of this page that no leader has described. Their consumers and MQTT sessions are unknown.
	Unreported int `json:"unreported"`
}

// ClusterAvailability is what the reports prove together. It has no count of unavailable streams, because a stream can be unavailable through
// one server and work through another. Each such count is in an Outage, beside the servers for which it holds.
type ClusterAvailability struct {
	// Streams and Unreported are as in Availability.
	Streams    int `json:"streams"`
	Unreported int `json:"unreported"`
	// Outages has no server twice. If the server of the page has an outage, that is the first.
	Outages []Outage `json:"outages,omitempty"`
	// Unaffected names the servers whose clients can use all streams of the outages.
	Unaffected   []string      `json:"unaffected,omitempty"`
	BrokenRoutes []BrokenRoute `json:"broken_routes,omitempty"`
}

// Outage is a set of streams, with the servers whose clients cannot use exactly those streams.
type Outage struct {
	Servers []string `json:"servers"`
	// Unavailable counts the streams, and Named are the first of them. AtLeast is set if there are too many for an exact count.
	Unavailable int         `json:"unavailable"`
	AtLeast     bool        `json:"at_least,omitempty"`
	Named       streamNames `json:"named,omitempty"`

	// streams has their sorted checksums.
	streams []uint32
}

// StreamName identifies a stream. About is the stream in words, as in a problem.
type StreamName struct {
	AccountID string `json:"account_id"`
	Name      string `json:"name"`
	About     string `json:"about"`
}

// streamNames are the streams that a banner names.
type streamNames []StreamName

// namesInBanner is the length of streamNames at which further streams are only counted.
const namesInBanner = 3

// with adds a stream. The stream of the page comes first, so that its own page never leaves it out.
func (names streamNames) with(stream StreamName, s *selection) streamNames {
	switch {
	case slices.Contains(names, stream):
	case stream.AccountID == s.Account && stream.Name == s.Stream:
		return slices.Insert(names[:min(len(names), namesInBanner-1)], 0, stream)
	case len(names) < namesInBanner:
		return append(names, stream)
	}
	return names
}

func (r *Stream) leaderless() bool { return r.Leader == "" && r.ledElsewhere == "" }

func (r *Stream) unreported(s *selection) bool {
	return r.leaderless() || slices.Contains(s.silent, r.ledElsewhere)
}

// unavailable reports whether this server knows that its clients cannot use a stream.
func (v *inventory) unavailable(stream *Stream) bool {
	of := object{account: stream.AccountID, stream: stream.Name}
	switch {
	case stream.leaderless():
		return v.troubles[of] != "" // a new stream has no leader either, but its first election is not listed as a problem
	case stream.ledElsewhere != "":
		return slices.Contains(v.unheard, stream.ledElsewhere) // a silent server is known as the leader until its route is closed
	}
	return v.withoutQuorum[of] // the leader of an idle stream does not step down for that
}

func (v *inventory) availability(s *selection, sets streamSets) Availability {
	name := s.Stream
	if s.View == sessionsView {
		name = mqtt.StreamName
	}

	a := Availability{Streams: len(v.streams)}
	for i := range v.streams {
		stream := &v.streams[i]
		if v.unavailable(stream) {
			a.Unavailable++
			a.Named = a.Named.with(StreamName{stream.AccountID, stream.Name, stream.Account + " > " + stream.Name}, s)
			sets.add(unavailableSet, stream.AccountID, stream.Name)
		}
		if stream.unreported(s) && within(s.Account, stream.AccountID) && within(name, stream.Name) {
			a.Unreported++
			sets.add(unreportedSet, stream.AccountID, stream.Name)
		}
	}
	return a
}

// addAvailability says for each server which streams its clients cannot use.
func (all *state) addAvailability(reports []*Report, s *selection) {
	a := &all.Availability
	a.Unreported = distinctStreams(reports, unreportedSet)
	for _, r := range reports {
		// Each server with JetStream has counted the whole catalog.
		a.Streams = max(a.Streams, r.Availability.Streams)
		a.Unreported = max(a.Unreported, r.Availability.Unreported)

		streams, certain := unavailableThrough(r, reports)
		same := slices.IndexFunc(a.Outages, func(o Outage) bool { return slices.Equal(o.streams, streams) })
		switch {
		case same >= 0:
			a.Outages[same].Servers = append(a.Outages[same].Servers, r.Server.Name)
		case len(streams) > 0:
			a.Outages = append(a.Outages, newOutage(r, streams, reports, s))
		case certain:
			a.Unaffected = append(a.Unaffected, r.Server.Name)
		}
	}

	slices.Sort(a.Unaffected)
	for _, o := range a.Outages {
		slices.Sort(o.Servers)
	}
}

// newOutage returns the outage of the server that has sent r.
func newOutage(r *Report, streams []uint32, reports []*Report, s *selection) Outage {
	o := Outage{Servers: []string{r.Server.Name}, Unavailable: len(streams), streams: streams}
	if r.Availability.Unavailable > setMax {
		o.Unavailable = max(o.Unavailable, r.Availability.Unavailable)
	}
	for _, other := range reports {
		o.AtLeast = o.AtLeast || len(reports) > 1 && other.Availability.Unavailable > setMax
		for _, name := range other.Availability.Named {
			if _, among := slices.BinarySearch(streams, checksum(name.AccountID, name.Name)); among {
				o.Named = o.Named.with(name, s)
			}
		}
	}
	return o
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
