package leader

import (
	"time"

	"weir/model/jsapi"
	"weir/model/mqtt"
	"weir/node/multiraft"
)

// The queues of all accounts share the memory and the storage of a server. So the bounds of one account depend on what the others hold.

// censusInterval is the least time between two counts.
const censusInterval = 20 * time.Millisecond

// census is what the sessions of all replicas on this server held when they were last counted.
type census struct {
	tables map[*mqtt.Table]holding
	// nextAt is the monotonic time before which they are not counted again.
	nextAt int64
	// total adds up the tables.
	total holding
}

// holding is what the sessions of one or more accounts hold.
type holding struct {
	// memory is their QueueMemory. onFile and inMemory are their QueueStorage, by the storage type of the stream.
	memory, onFile, inMemory    int64
	queued, sessions, connected int
}

func holdingOf(g *multiraft.Group) holding {
	table := g.Stream.MQTT()
	stats := table.Stats()
	h := holding{memory: table.QueueMemory(), queued: stats.Queued, sessions: stats.Sessions, connected: stats.Connected}
	*h.storage(g) = table.QueueStorage()
	return h
}

// storage returns the field for the storage type of a stream.
func (h *holding) storage(g *multiraft.Group) *int64 {
	if g.Stream.Config().Storage == jsapi.MemoryStorage {
		return &h.inMemory
	}
	return &h.onFile
}

// add adds another holding (sign 1), or takes it away (-1).
func (h *holding) add(other holding, sign int) {
	h.memory += int64(sign) * other.memory
	h.onFile += int64(sign) * other.onFile
	h.inMemory += int64(sign) * other.inMemory
	h.queued += sign * other.queued
	h.sessions += sign * other.sessions
	h.connected += sign * other.connected
}

// others returns what the sessions of all other accounts hold on this server. It counts them again if that is due.
func (ls *ledStream) others() holding {
	l := ls.leader
	c := &l.census
	if l.Step.Mono >= c.nextAt {
		pause := int64(censusInterval) + int64(l.Groups.ReplicaCount())*int64(pausePerStep)
		*c = census{tables: map[*mqtt.Table]holding{}, nextAt: l.Step.Mono + pause}
		for g := range l.Groups.All() {
			if g.Stream != nil && g.Stream.MQTT() != nil {
				held := holdingOf(g)
				c.tables[g.Stream.MQTT()] = held
				c.total.add(held, 1)
			}
		}
	}

	others := c.total
	others.add(c.tables[ls.group.Stream.MQTT()], -1)
	return others
}
