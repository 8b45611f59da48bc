package mqtt

import (
	"slices"

	"weir/model/fields"
	"weir/model/mqtt/internal/codec"
)

// A site that has got a new user looks just like a clone of its disk that has another user: both have the name and the data directory of the
// site. The first has to keep the site's queue, and the second must not take it. So at each link, a site also reports its Continuity, by
// which the hub sees whether this is the very system that had the queue last. leafidentity.go has the other rules for finding a queue.
//
// Suppose that an image is taken of a site that has had 4 links. The site links again and reports 4, and its disk then counts 5. After a
// restart with a new user, it reports 5, which is more than the hub has last heard. A clone of the image reports 4, and gets its own queue.

// namedProcesses is how many of its servers a site names. A larger cluster is recognized by some of them.
const namedProcesses = 8

// Continuity is what a site reports of its past and its present. It is zero if the site reports nothing, as Weir 0.14.0 does.
type Continuity struct {
	// EarlierLinks is how often the site has connected its own queue for the hub before this link.
	EarlierLinks uint64
	// Processes are digests of the ids of the site's running servers, followed by zeros. A server has a new id at each start.
	Processes [namedProcesses]uint64
}

// NewContinuity returns the Continuity of a site whose running servers have some ids.
func NewContinuity(earlierLinks uint64, serverIDs []string) Continuity {
	c := Continuity{EarlierLinks: earlierLinks}
	for i, id := range serverIDs[:min(len(serverIDs), namedProcesses)] {
		c.Processes[i] = max(codec.HashBytes([]byte(id)), 1)
	}
	return c
}

// sharesProcessWith reports whether a server that ran at the former link is still running. That proves that the site is the same.
func (c *Continuity) sharesProcessWith(former *Continuity) bool {
	return slices.ContainsFunc(c.Processes[:], func(process uint64) bool { return process != 0 && slices.Contains(former.Processes[:], process) })
}

// remembers reports whether the site's disk has counted the former link. A disk that was copied before that link has not.
func (c *Continuity) remembers(former *Continuity) bool {
	return *former != Continuity{} && c.EarlierLinks > former.EarlierLinks
}

// Append appends the encoding of c.
func (c *Continuity) Append(dst []byte) []byte {
	return codec.AppendUvarints(codec.AppendUvarints(dst, c.EarlierLinks), c.Processes[:]...)
}

// ReadContinuity decodes the output of Continuity.Append.
func ReadContinuity(r *fields.Reader) Continuity {
	c := Continuity{EarlierLinks: r.Uvarint()}
	for i := range c.Processes {
		c.Processes[i] = r.Uvarint()
	}
	return c
}

// LinksSoFar returns how often the queue for a far end has been connected, or 0 if there is no such queue.
func (t *Table) LinksSoFar(login *LeafLogin) uint64 {
	if q := t.leafs.find(login); q != nil {
		return q.connections
	}
	return 0
}
