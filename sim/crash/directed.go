package crash

import (
	"slices"

	"weir/node/event"
)

// aims are the operations that directed plants concern. Few workloads expose these plants, and the other crashes are most of the cost.
var aims = map[string]event.OpKind{
	"draft-erased-early": event.Erase,
	"switch-early":       event.Install,
}

// concerns reports whether a crash is worth trying for a plant now: during the operation that it aims at, or the next one. n is nil while
// the node starts.
func concerns(plant string, n *node) bool {
	kind, directed := aims[plant]
	return !directed || n != nil && slices.Contains(n.recent[:], kind)
}
