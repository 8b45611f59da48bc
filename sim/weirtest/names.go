package weirtest

import (
	"sync"
	_ "unsafe" // for go:linkname

	"weir/sim/internal/keyed"
)

// nats.go names inboxes and consumers with the randomly seeded generator of github.com/nats-io/nuid. This mirrors its state, whose layout
// is unchanged since version 1.0.0.
//
//go:linkname names github.com/nats-io/nuid.globalNUID
var names *struct {
	sync.Mutex
	*generator
}

type generator struct {
	prefix        []byte
	next, advance int64
}

// seedNames makes the generator deterministic for the seed. restore reinstates its previous state, because names must be unique again when
// the process talks to other servers.
func seedNames(key keyed.Key) (restore func()) {
	seeded := generator{prefix: make([]byte, len(names.prefix)), next: int64(key.Below(1<<40, "names")), advance: 33}
	for i := range seeded.prefix {
		seeded.prefix[i] = 'A' + byte(key.Below(26, "prefix of names", uint64(i)))
	}
	swap := func() {
		names.Lock()
		defer names.Unlock()
		*names.generator, seeded = seeded, *names.generator
	}
	swap()
	return sync.OnceFunc(swap)
}
