package question

import (
	"cmp"
	"slices"
	"time"

	"weir/model/jsapi"
)

// fillDefaults sets the defaults that depend on other settings.
func (p *parser) fillDefaults() {
	if len(p.Streams) == 0 {
		p.addDefaultStreams()
	}
	for i := range p.Streams {
		s := &p.Streams[i]
		s.Name = cmp.Or(s.Name, map[bool]string{false: "ORDERS", true: "CONFIG"}[s.Bucket])
		s.Replicas = cmp.Or(s.Replicas, min(p.Servers, 3))
		if s.Bucket {
			s.Retention, s.Discard, s.PersistMode = "limits", "new", "default"
		}
	}
	if len(p.Clients) == 0 {
		p.addDefaultClients()
	}

	const recovery = 10 * time.Second
	enough := 2 * recovery
	for i := range p.Faults {
		f := &p.Faults[i]
		if !f.has("at") {
			f.At = time.Second
		}
		enough = max(enough, f.At+f.For+recovery)
	}
	p.Duration = cmp.Or(p.Duration, min(enough, DurationMax))
}

// addDefaultStreams adds the streams and buckets that the clients name, or else one stream.
func (p *parser) addDefaultStreams() {
	add := func(s Stream) {
		setDefaults(s.settings())
		p.Streams = append(p.Streams, s)
	}
	for _, bucket := range []bool{false, true} {
		for _, c := range p.Clients {
			if c.usesBucket() == bucket && p.StreamIndex(c.Stream) < 0 {
				add(Stream{Name: c.Stream, Bucket: bucket, source: source{line: c.line}})
			}
		}
	}
	if len(p.Streams) == 0 {
		add(Stream{source: source{line: p.top.line}})
	}
}

func (p *parser) addDefaultClients() {
	for _, s := range p.Streams {
		c := Client{Kind: Publish, Stream: s.Name, source: source{line: s.line}}
		if s.Bucket {
			c.Kind = Put
		}
		setDefaults(c.settings(p.Servers))
		p.Clients = append(p.Clients, c)
	}
}

func (c *Client) usesBucket() bool { return c.Kind == Put || c.Kind == Get }

// validate checks the relations between settings.
func (p *parser) validate() {
	for _, key := range []string{"latency", "read_lease"} {
		if p.Servers == 1 && p.top.has(key) {
			p.fail(p.top.lineOf(key), "%s applies only between the servers of a cluster; remove it, or add servers", key)
		}
	}
	if len(p.Faults)+p.RandomFaults > FaultsMax {
		p.fail(p.top.lineOf("random_faults"), "a plan may have up to %d faults, including the random ones", FaultsMax)
	}
	if len(p.Streams) > EntriesMax {
		p.fail(p.Streams[EntriesMax].line, "a plan may have up to %d streams and buckets together", EntriesMax)
	}

	for i := range p.Streams {
		p.validateStream(i)
	}
	for i := range p.Clients {
		p.validateClient(i)
	}
	for i := range p.Faults {
		p.validateFault(&p.Faults[i])
	}
	p.validateLoad()
}

func (p *parser) validateStream(i int) {
	s := &p.Streams[i]
	if slices.ContainsFunc(p.Streams[:i], func(other Stream) bool { return other.Name == s.Name || other.StreamName() == s.StreamName() }) {
		p.fail(s.lineOf("name"), "another stream or bucket has the name %s; choose a different one", s.Name)
	}
	if s.Replicas > p.Servers {
		p.fail(s.lineOf("replicas"), "%d replicas need as many servers, and the plan has %d; change replicas or servers", s.Replicas, p.Servers)
	}

	config, err := jsapi.ParseStreamConfig(s.Config())
	if err != nil {
		p.fail(s.line, "a server would refuse %s: %v", s.Name, err)
	} else if refusal := config.Normalize(&jsapi.Limits{Account: jsapi.Unlimited(), Clustered: true}, false); refusal != nil {
		p.fail(s.line, "a server would refuse %s: %s", s.Name, refusal.Description)
	}
}

func (p *parser) validateClient(i int) {
	c := &p.Clients[i]
	line, at := c.lineOf(c.Kind), p.StreamIndex(c.Stream)
	if at < 0 {
		p.unknownStream(line, c.Stream)
		return
	}

	s := &p.Streams[at]
	consumes := func(other Client) bool { return other.Kind == Consume && other.Stream == c.Stream }
	writes := func(other Client) bool { return other.Writes() && other.Stream == c.Stream }
	switch {
	case s.Bucket && !c.usesBucket():
		p.fail(line, "%s is a bucket; use put or get", s.Name)
	case !s.Bucket && c.usesBucket():
		p.fail(line, "%s is a stream; use publish or consume, or list it under buckets", s.Name)
	case c.Kind == Consume && !slices.ContainsFunc(p.Clients, writes):
		p.fail(line, `nobody publishes to %s; add the client "- publish: %s"`, s.Name, s.Name)
	case c.Kind == Consume && s.Retention == "workqueue" && slices.ContainsFunc(p.Clients[:i], consumes):
		p.fail(line, "the work queue %s can have only one consumer; for more workers, raise the count of the first entry", s.Name)
	}

	if c.Start >= p.Duration {
		p.fail(c.lineOf("start"), "the client starts at %v, but the run ends at %v; raise duration", c.Start, p.Duration)
	}
	if c.has("retry_wait") && c.Retries == 0 {
		p.fail(c.lineOf("retry_wait"), "retry_wait has no effect without retries; set retries too")
	}
	if c.NakPerMillion == million && c.MaxDeliver == 0 {
		p.fail(c.lineOf("nak"), "the workers would get every message again for ever; lower nak, or set max_deliver")
	}
	if c.Server == Follower {
		p.needFollowers(c.lineOf("server"), &p.Streams[0])
	}
}

func (p *parser) unknownStream(line int, name string) {
	var names []string
	for _, s := range p.Streams {
		names = append(names, s.Name)
	}
	p.fail(line, "the plan has no stream or bucket %q; %s", name, suggest(name, names))
}

func (p *parser) needFollowers(line int, s *Stream) {
	if s.Replicas == 1 {
		p.fail(line, "roles are those of %s, which has one replica and so no follower; name the leader or a server's number", s.Name)
	}
}

func (p *parser) validateFault(f *Fault) {
	switch {
	case f.At >= p.Duration:
		p.fail(f.lineOf("at"), "the fault begins at %v, but the run ends at %v; raise duration", f.At, p.Duration)
	case f.At+f.For > p.Duration:
		p.fail(f.lineOf("for"), `the fault lasts until %v, but the run ends at %v; raise duration, or leave out "for"`, f.At+f.For, p.Duration)
	}

	line := f.lineOf(f.Kind)
	switch at := p.StreamOf(f); {
	case at < 0:
		p.unknownStream(cmp.Or(f.keys["of"], line), f.Stream)
	case f.Kind == KillWorkers:
		p.needWorkers(f)
	case slices.Contains(f.Targets, Follower):
		p.needFollowers(line, &p.Streams[at])
	case f.has("of") && !slices.Contains(f.Targets, Leader):
		p.fail(f.lineOf("of"), `"of" has no effect unless a target is leader or follower; remove it`)
	}
	if p.Servers == 1 && (f.Kind == Partition || f.Kind == SlowNetwork) {
		p.fail(line, "%s affects the routes between servers, and a single server has none; add servers, or try pause", f.Kind)
	}
	fragile := slices.ContainsFunc(p.Streams, func(s Stream) bool { return s.Replicas < 3 })
	if f.Kind == Wipe && (fragile || len(f.Targets) > 1 || f.Targets[0] == All) {
		p.fail(line, "the simulator cannot play the operator who restores lost streams; wipe one server at a time, with 3 or more replicas of everything")
	}
}

func (p *parser) needWorkers(f *Fault) {
	most := 0
	for _, c := range p.Clients {
		if c.Kind == Consume && c.Stream == f.Stream {
			most = max(most, c.Count)
		}
	}
	if most == 0 {
		p.fail(f.lineOf(f.Kind), `%s has no workers; name a stream that has a "consume" client`, f.Stream)
	} else if f.Count > most {
		p.fail(f.lineOf("count"), "no consumer of %s has %d workers; lower this count, or raise that of the workers", f.Stream, f.Count)
	}
}

// validateLoad bounds what the clients ask for.
func (p *parser) validateLoad() {
	var connections, requests, bytes, busiest int64
	line := p.top.line
	for _, c := range p.Clients {
		connections += int64(c.Count)
		n, payload := p.load(&c)
		requests += n
		bytes += n * payload
		if n > busiest {
			busiest, line = n, c.lineOf("every")
		}
	}

	if connections > ConnectionsMax {
		p.fail(p.top.lineOf("clients"), "the counts add up to %d clients, and a plan may have up to %d", connections, ConnectionsMax)
	}
	if requests > RequestsMax {
		p.fail(line, "a run would have %d publishes, reads and pulls, and may have up to %d; raise every, or lower duration or count", requests, RequestsMax)
	} else if bytes > PayloadBytesMax {
		p.fail(line, "the clients would send and receive %d MB, and a run may have up to %d MB; lower size, or raise every", bytes>>20, PayloadBytesMax>>20)
	}
}

// deliveries estimates how many deliveries workers need for a number of messages, given their NAKs.
func (c *Client) deliveries(messages int64) int64 {
	if c.NakPerMillion == million && c.MaxDeliver == 0 {
		return messages // refused with a better reason
	}
	untilAcked := messages * million / int64(max(million-c.NakPerMillion, 1))
	return min(untilAcked, messages*int64(cmp.Or(c.MaxDeliver, million)))
}

// load returns how many requests an entry causes on healthy servers, including the deliveries of its messages, and the bytes of each.
func (q *Question) load(c *Client) (requests, payload int64) {
	interval := cmp.Or(c.Every, c.Timeout) // idle workers pull again after each timeout
	each := int64((max(q.Duration-c.Start, 0) + interval - 1) / interval)
	sent := int64(c.Count) * min(each, cmp.Or(int64(c.Messages), each))

	requests, payload = sent, int64(c.Size)
	for _, other := range q.Clients {
		switch {
		case other.Stream != c.Stream:
		case c.Kind == Publish && other.Kind == Consume:
			requests += other.deliveries(sent)
		case c.Kind == Get:
			payload = max(payload, int64(other.Size))
		}
	}
	return requests, payload
}
