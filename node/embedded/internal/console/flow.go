package console

import (
	"slices"

	"weir/model/jsapi"
)

// Flow says where the messages of a stream come from, and where they go.
type Flow struct {
	// Origins are the first of OriginsTotal, those that fail or lag first.
	Origins      []Origin `json:"origins,omitempty"`
	OriginsTotal int      `json:"origins_total,omitempty"`
	// Consumers are the first of Stream.Consumers.
	Consumers []Consumer `json:"consumers,omitempty"`
	// Republish is the subject on which stored messages are published again.
	Republish string `json:"republish,omitempty"`
}

// Origin is a stream that another mirrors or sources.
type Origin struct {
	Name string `json:"name"`
	// API is the prefix of an origin in another account or domain.
	API     string   `json:"api,omitempty"`
	Mirror  bool     `json:"mirror,omitempty"`
	Filters []string `json:"filters,omitempty"`
	Lag     uint64   `json:"lag"`
	Error   string   `json:"error,omitempty"`
}

// originsMax bounds the origins of one stream in a picture.
const originsMax = 24

func originConfigs(config *jsapi.StreamConfig) []*jsapi.StreamSource {
	if config.Mirror != nil {
		return []*jsapi.StreamSource{config.Mirror}
	}
	return config.Sources
}

func originStates(info *jsapi.StreamInfo) []*jsapi.StreamSourceInfo {
	if info.Mirror != nil {
		return []*jsapi.StreamSourceInfo{info.Mirror}
	}
	return info.Sources
}

// addFlow adds the streams of a picture: all that are connected to anything, or those upstream and downstream of the selected one.
func (r *Report) addFlow(v *inventory, s *selection) {
	upstream, downstream := map[*Stream][]*Stream{}, map[*Stream][]*Stream{}
	for i := range v.streams {
		to := &v.streams[i]
		for _, origin := range originConfigs(to.config) {
			if from := v.stream(to.AccountID, asJSON(origin.Name)); from != nil && origin.External == nil {
				upstream[to] = append(upstream[to], from)
				downstream[from] = append(downstream[from], to)
			}
		}
	}

	inPicture := func(stream *Stream) bool {
		return stream.Consumers > 0 || stream.config.Republish != nil || len(originConfigs(stream.config)) > 0 || len(downstream[stream]) > 0
	}
	if s.Stream != "" {
		focus := v.stream(s.Account, s.Stream)
		before, after := reachable(focus, upstream), reachable(focus, downstream)
		inPicture = func(stream *Stream) bool { return before[stream] || after[stream] }
	}

	streams := make([]Stream, 0, len(v.streams))
	for i := range v.streams {
		if inPicture(&v.streams[i]) {
			streams = append(streams, v.streams[i])
		}
	}
	r.addStreams(streams, s)
	for i := range r.Streams {
		r.Streams[i].Flow = v.flow(&r.Streams[i])
	}
}

// reachable returns start and all streams to which edges lead from it.
func reachable(start *Stream, edges map[*Stream][]*Stream) map[*Stream]bool {
	seen := map[*Stream]bool{start: true}
	for queue := []*Stream{start}; len(queue) > 0; queue = queue[1:] {
		for _, next := range edges[queue[0]] {
			if !seen[next] {
				seen[next] = true
				queue = append(queue, next)
			}
		}
	}
	return seen
}

func (v *inventory) flow(stream *Stream) *Flow {
	f := &Flow{}
	f.Consumers, _, _ = page(v.consumers[stream.firstConsumer:][:stream.Consumers], &selection{rows: listedMax})
	if r := stream.config.Republish; r != nil {
		f.Republish = clip(r.Destination)
	}

	var states []*jsapi.StreamSourceInfo
	if stream.info != nil {
		states = originStates(stream.info)
	} else {
		for _, o := range originConfigs(stream.config) {
			states = append(states, &jsapi.StreamSourceInfo{Name: o.Name, External: o.External, FilterSubject: o.FilterSubject})
		}
	}
	for _, state := range states {
		f.Origins = append(f.Origins, describeOrigin(state, stream.config.Mirror != nil))
	}

	urgency := func(o Origin) rank { return rank{First: o.Error != "", Size: float64(o.Lag)} }
	slices.SortStableFunc(f.Origins, func(a, b Origin) int { return urgency(a).compare(urgency(b)) })
	f.OriginsTotal = len(f.Origins)
	f.Origins = f.Origins[:min(len(f.Origins), originsMax)]
	return f
}

func describeOrigin(state *jsapi.StreamSourceInfo, mirror bool) Origin {
	var filters []string
	if state.FilterSubject != "" {
		filters = append(filters, state.FilterSubject)
	}
	for _, transform := range state.SubjectTransforms {
		filters = append(filters, transform.Source)
	}

	o := Origin{Name: state.Name, Mirror: mirror, Lag: state.Lag, Filters: clipAll(filters)}
	if state.External != nil {
		o.API = clip(state.External.APIPrefix)
	}
	if state.Error != nil {
		o.Error = clip(state.Error.Description)
	}
	return o
}
