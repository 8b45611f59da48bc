package jetstream

import (
	"bytes"

	"weir/model/command"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/node/multiraft"
	"weir/spec/assert"
	"weir/spec/ident"
)

// WaitingBytesMax bounds the requests of one account that wait at barriers, which takes long while a disk or the other servers are slow.
// A single request may be larger.
const WaitingBytesMax = 32 << 20

// The least sizes of a waiting request. The reads of the catalog are bounded in number for all accounts together (replica.ReadsMax), and
// one account must not be able to take them all.
const (
	streamReadBytes  = 512
	catalogReadBytes = 1024
)

// waitingSize returns how much a request of the given size counts while it waits for a group.
func waitingSize(group ident.Group, size int) int {
	if group == meta.Group {
		return max(size, catalogReadBytes)
	}
	return max(size, streamReadBytes)
}

// barrierWait counts a request among the waiting ones of its account until its barrier opens or fails. It is reused from then on, because a
// barrier calls back exactly once.
type barrierWait struct {
	backend *apiBackend
	ended   func(ok bool) // the method end, which would allocate if it were bound for each request

	held *int // nil while the wait is spare
	size int
	then func(*jsapi.Error)
}

// beginBarrierWait adds size to held, and returns the callback for the barrier. That takes size off again, and calls then.
func (b *apiBackend) beginBarrierWait(held *int, size int, then func(*jsapi.Error)) func(ok bool) {
	w := b.spareWaits.Take()
	if w == nil {
		w = &barrierWait{backend: b}
		w.ended = w.end
	}
	*held += size
	w.held, w.size, w.then = held, size, then
	return w.ended
}

func (w *barrierWait) end(ok bool) {
	assert.True(w.held != nil, "a barrier calls back once")
	then := w.then
	*w.held -= w.size
	w.held, w.then = nil, nil
	w.backend.spareWaits.Put(w)

	if !ok {
		then(jsapi.CodeClusterNotAvail.Err())
		return
	}
	then(nil)
}

// heldBy returns the counter of an account's waiting requests.
func (b *apiBackend) heldBy(account string) *int {
	held := b.waiting[account]
	if held == nil {
		if b.waiting == nil {
			b.waiting = map[string]*int{}
		}
		held = new(int)
		b.waiting[account] = held
	}
	return held
}

// ConfigBytesMax bounds the large configurations of streams and consumers that one of several accounts has on a server. They stay in memory
// and count towards no storage limit. Smaller ones take less than their stream or consumer does anyway, and the account's limits on the
// numbers of those bound them.
const (
	ConfigBytesMax   = 32 << 20
	largeConfigBytes = 8 << 10
)

// exceedsShare returns an error if a command would give one of several accounts too much of what all of them share. The leader decides
// this, so that logs replay unchanged; commands that are not applied yet are not counted.
func (b *apiBackend) exceedsShare(g *multiraft.Group, c *command.Command) *jsapi.Error {
	if !b.accounts.Shared() {
		return nil
	}
	switch args := c.Args.(type) {
	case command.CreateStreamArgs:
		catalog := b.Catalog()
		if catalog.Stream(args.Account, args.Name) != nil {
			return nil // nothing is added
		}
		if crowdsOut(len(catalog.Streams(args.Account)), len(catalog.All())) {
			return jsapi.CodeMaximumStreamsLimit.Err()
		}
		return b.checkConfig(args.Account, 0, len(args.Proposal))
	case command.UpdateStreamArgs:
		// A proposal is a little larger than its configuration, so an unchanged one would seem to grow.
		if old := b.Catalog().Stream(args.Account, args.Name); old != nil && !bytes.Contains(args.Proposal, old.JSON) {
			return b.checkConfig(args.Account, len(old.JSON), len(args.Proposal))
		}
	case command.PutConsumerArgs:
		return b.checkConsumer(g, args.Name, args.Config)
	case command.RestoreConsumerArgs:
		return b.checkConsumer(g, args.Name, args.Config)
	}
	return nil
}

// crowdsOut reports whether an account with own of all streams has nine tenths of the places that the others leave in the catalog.
func crowdsOut(own, all int) bool { return own >= 9*(meta.StreamsMax-all) }

func (b *apiBackend) checkConsumer(g *multiraft.Group, name string, config []byte) *jsapi.Error {
	if g.Stream == nil || g.Account == nil {
		return nil
	}
	return b.checkConfig(g.Account.Name(), g.Stream.ConsumerConfigBytes(name), len(config))
}

// checkConfig returns an error if a configuration of the account may not change from one size to another.
func (b *apiBackend) checkConfig(account string, from, to int) *jsapi.Error {
	if to < largeConfigBytes || to <= from {
		return nil
	}
	total := to
	if from >= largeConfigBytes {
		total -= from
	}
	for _, entry := range b.Catalog().All() { // with the streams that are being restored
		if entry.Account != account {
			continue
		}
		if size := max(len(entry.JSON), len(entry.InitialJSON)); size >= largeConfigBytes { // the catalog keeps both
			total += size
		}
		if g := b.groups.Get(entry.Group); g != nil && g.Stream != nil && !g.Health.Stopped() {
			total += g.Stream.LargeConsumerConfigBytes(largeConfigBytes)
		}
	}
	if total > ConfigBytesMax {
		return jsapi.CodeAccountResourcesExceeded.Err()
	}
	return nil
}
