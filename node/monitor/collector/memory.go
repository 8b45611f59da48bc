package collector

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"weir/node/broker/session"
	"weir/node/monitor"
	"weir/spec/ident"
)

const (
	// ownersNamed is how many streams the problem memory_short names. It leaves out those below 1/negligibleOwner of the largest.
	ownersNamed     = 3
	negligibleOwner = 20
)

// Buffers implements Env.
func (s *subsystems) Buffers() []monitor.MemoryPart {
	use, routes := s.Groups.MemoryUse(), 0
	for _, p := range s.Peers.All() {
		routes += p.Queued()
	}
	return []monitor.MemoryPart{
		{Name: "cache", Bytes: int64(use.Cache)},
		{Name: "reads", Bytes: int64(use.Reads)},
		{Name: "publishes", Bytes: int64(use.Publishes + s.Service.WaitingBytes())},
		{Name: "appends", Bytes: int64(use.Appends)},
		{Name: "log_tails", Bytes: int64(use.LogTails)},
		{Name: "lists", Bytes: int64(s.Service.ListingBytes())},
		{Name: "routes", Bytes: int64(routes)},
	}
}

// WaitingPullBytes implements Env.
func (s *subsystems) WaitingPullBytes(group ident.Group) int64 {
	return s.Service.WaitingPullBytes(group)
}

// resident estimates the memory of a stream that no budget can shrink.
type resident struct {
	account, stream            string
	index, consumers, messages int64
	// unlimited is no part of bytes, except that index includes the message IDs and the inputs.
	unlimited unlimited
}

func (r resident) bytes() int64 { return r.index + r.consumers + r.messages }

func (r resident) String() string {
	most := "its index"
	switch max(r.index, r.consumers, r.messages) {
	case r.messages:
		most = "messages in memory"
	case r.consumers:
		most = "consumers"
	}
	return fmt.Sprintf("%s > %s (%s, mostly %s)", r.account, r.stream, mebibytes(r.bytes()), most)
}

func mebibytes(bytes int64) string {
	tenths := (10*bytes + 1<<19) >> 20
	return fmt.Sprintf("%d.%d MiB", tenths/10, tenths%10)
}

// residents returns the streams with a replica here, and their sum.
func (v *survey) residents() (all []resident, sum resident) {
	if v.env.JetStream() == nil {
		return nil, sum
	}
	for _, entry := range slices.Clone(v.env.Catalog().All()) {
		if g := v.env.Group(entry.Group); g != nil && g.runs() {
			r := resident{account: entry.Account, stream: entry.Name}
			r.index, r.consumers = g.Stream.EstimateMemory()
			r.unlimited = unlimited{
				messageIDs: g.Stream.EstimateMessageIDs(), inputs: g.Stream.EstimateInputs(), pulls: v.env.WaitingPullBytes(entry.Group),
			}
			if sessions := g.Stream.MQTT(); sessions != nil {
				r.unlimited.sessions = int64(sessions.StateBytes())
			}
			if !g.Durable {
				r.messages = int64(g.Stream.State().Bytes)
			}
			all = append(all, r)
			sum.index, sum.consumers, sum.messages = sum.index+r.index, sum.consumers+r.consumers, sum.messages+r.messages
		}
		v.yield()
	}
	return all, sum
}

// memory returns all parts that the engine knows of.
func (v *survey) memory() []monitor.MemoryPart {
	var output int64
	v.env.EachSession(func(s *session.Session) {
		output += int64(s.PendingBytes())
		v.yield()
	})

	_, sum := v.residents()
	return append(v.env.Buffers(), []monitor.MemoryPart{
		{Name: "connections", Bytes: output},
		{Name: "indexes", Bytes: sum.index},
		{Name: "consumers", Bytes: sum.consumers},
		{Name: "memory_streams", Bytes: sum.messages},
	}...)
}

// largestStreams names the streams that are estimated to need the most memory.
func largestStreams(all []resident) string {
	slices.SortStableFunc(all, func(a, b resident) int { return cmp.Compare(b.bytes(), a.bytes()) })
	var largest []string
	for _, r := range all[:min(len(all), ownersNamed)] {
		if r.bytes() >= all[0].bytes()/negligibleOwner {
			largest = append(largest, r.String())
		}
	}
	return strings.Join(largest, ", ")
}
