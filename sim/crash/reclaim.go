package crash

import (
	"errors"

	"weir/disk/memfs"
	"weir/node/event"
)

// expungeShare is after how many steps, on average, a script has the files of the log replaced. That relocates the entries of all groups.
const expungeShare = 12

// expunge sometimes takes a step of what follows an erasure.
func (s *script) expunge() error {
	n := s.node
	step := event.ExpungeLog
	if !n.retired {
		if s.disk != nil || s.draw("retire", expungeShare) != 0 { // a forger counts on files being reused
			return nil
		}
		step = event.RetireLog
	}

	c := n.do(event.Op{Kind: event.Probe, Erasure: step})[0]
	n.retired = step == event.RetireLog || c.More
	return errors.Join(c.Err, c.Unerased, c.Unreclaimed)
}

// rewrites reports whether the next checkpoint of a group goes to a new file, as after an erasure.
func (n *node) rewrites(g *group) bool {
	return memfs.Hash(n.seed, "rewrite", g.machine.applied)%4 == 0
}
