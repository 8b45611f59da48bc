package features

import (
	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
	"weir/sim/internal/scenario"
)

// A mirror or source has the limits, timers and consumers of any other stream, and these must survive an origin that uses its sequence
// numbers again. The origin has no limits and gets only publishes. All other requests go to the mirror or source.

const burstOrigin = "BURSTS_ORIGIN"

// OnlyMirror makes the stream of the bursts a mirror.
func OnlyMirror(p *plan.Plan, _ *keyed.Rand) { p.Scenario(BurstsRow.Name).Values["mirror"] = 1 }

// copies reports whether the stream is a mirror or source.
func (b *bursts) copies() bool { return b.kind == burstMirror || b.kind == burstSource }

// drawCopy turns the configuration into that of a mirror or source.
func (b *bursts) drawCopy(r *keyed.Rand) {
	c := b.config
	delete(c, "subjects")
	c["allow_atomic"] = false
	c["allow_msg_ttl"] = r.Chance(300)

	origin := object{"name": burstOrigin}
	if b.kind == burstMirror {
		c["mirror"] = origin
	} else {
		c["sources"] = []object{origin}
	}
}

// adaptLimitsToCopy removes the limits that a mirror or source may not have, and makes max_age more likely.
func (b *bursts) adaptLimitsToCopy(r *keyed.Rand) {
	c := b.config
	c["max_msg_size"] = -1
	c["max_age"] = c["duplicate_window"].(int64) * keyed.Pick[int64](r, 0, 1, 2)
	if b.kind == burstMirror {
		delete(c, "subject_delete_marker_ttl")
	}
}

// createOrigin creates the origin, if the stream has one.
func (b *bursts) createOrigin(done func()) {
	if !b.copies() {
		done()
		return
	}
	ensure(b.client, "STREAM.CREATE."+burstOrigin, "%s", encodeObject(object{
		"name": burstOrigin, "subjects": []string{b.spec.Name + ".>"}, "num_replicas": b.spec.Replicas,
		"allow_atomic": true, "allow_msg_ttl": true, "allow_rollup_hdrs": true,
	}))(done)
}

// recreateOrigin deletes the origin and creates it again. A mirror starts over once it is empty, so it is usually purged.
func (b *bursts) recreateOrigin(r *keyed.Rand) {
	purges := r.Chance(700)
	b.recreating = true
	b.client.Once(apiRequest("STREAM.DELETE."+burstOrigin, nil), func(*scenario.Answer) {
		b.createOrigin(func() {
			b.recreating = false
			b.seq = 0
			if purges {
				b.api("STREAM.PURGE."+b.spec.Name, nil, nil)
			}
		})
	})
}
