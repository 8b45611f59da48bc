package repair

import (
	"errors"
	"fmt"
	"slices"

	"weir/node/event"
	"weir/spec/assert"
	"weir/spec/ident"
)

// A replica with a corrupt log, checkpoint or state may have forgotten votes or acknowledgements. It is fenced: it stops for good, and a
// replica with a new Raft id on the same server fetches everything again. Its files are kept until then, unless a snapshot has already
// replaced them. The only replica of a stream stays stopped, with its data.

// rebuildsMax is how often a process has its replica of a stream rebuilt because it was outvoted. Each time leaves a whole replica in the
// quarantine, so a cause that persists, such as faulty memory, would otherwise fill the disk.
const rebuildsMax = 3

// ErrNotRebuilt is in the cause of a replica that stays stopped because of rebuildsMax.
var ErrNotRebuilt = errors.New("to have it rebuilt again, test this machine's memory and restart the server")

// Fence stops the local replica of a stream, logs the reason and requests a replacement, unless that would exceed rebuildsMax.
func (r *Repairer) Fence(group ident.Group, why error) {
	assert.True(group != catalog, "the catalog is repaired, or joined again: nobody else gives it another replica")
	h, outvoted := r.groups[group], errors.Is(why, errOutvoted)
	givenUp := outvoted && h.rebuilds == rebuildsMax
	if givenUp {
		why = fmt.Errorf("%w, although it was rebuilt %d times; %w", why, rebuildsMax, ErrNotRebuilt)
	}
	if !h.note(fenced, why) {
		return
	}
	r.step.Log(event.Error, fmt.Sprintf("The replica of %s on this server is stopped: %v", r.env.Name(group), why))
	r.env.Stop(group, why)
	if givenUp {
		// The group may still be listed for the replica before this one.
		r.stopped = slices.DeleteFunc(r.stopped, func(other ident.Group) bool { return other == group })
		return
	}

	if outvoted {
		h.rebuilds++
	}
	h.askAt = 0
	if !slices.Contains(r.stopped, group) {
		r.stopped = append(r.stopped, group)
	}
	r.replaceStopped()
}

// Unavailable marks a stream as stopped for a reason that a new replica would not fix.
func (r *Repairer) Unavailable(group ident.Group, why error) { r.groups[group].note(fenced, why) }

// replaceStopped requests replacements for fenced replicas until they exist.
func (r *Repairer) replaceStopped() {
	r.stopped = slices.DeleteFunc(r.stopped, func(group ident.Group) bool {
		h := r.groups[group]
		return h == nil || !h.Stopped()
	})
	for _, group := range r.stopped {
		if h := r.groups[group]; h.askAt <= r.step.Mono && r.env.Replace(group) {
			h.askAt = r.step.Mono + retryNanos
		}
	}
}

// condemned is a replica that is to be fenced.
type condemned struct {
	group   ident.Group
	replica Replica
	why     error
}

// Condemn marks a replica for FenceCondemned. It cannot be fenced immediately, because it is running higher up the call stack and could not
// transfer its leadership.
func (r *Repairer) Condemn(group ident.Group, why error) {
	r.condemned = append(r.condemned, condemned{group, r.env.Replica(group), why})
}

// FenceCondemned fences the replicas that were found to have wrong states. It reports whether there were any.
func (r *Repairer) FenceCondemned() (any bool) {
	for ; len(r.condemned) > 0; any = true {
		list := r.condemned
		r.condemned = nil
		for _, c := range list {
			if r.groups[c.group] != nil && r.env.Replica(c.group) == c.replica {
				r.Fence(c.group, c.why)
			}
		}
	}
	return any
}
