package mqtt

import (
	"slices"

	"weir/model/fields"
	"weir/model/mqtt/internal/codec"
)

// This file lets a hub tell a site that has got new credentials from a clone of that site's disk.
//
// A hub keeps a queue of MQTT messages for each site that dials it. When a site arrives with a known name and data
// directory but another user, there are two explanations. Either an operator has changed the site's credentials, and
// the site has to keep its queue. Or a second machine was installed from an image of the site's disk, and must not take
// the first one's messages.
//
// To settle this, a site reports its Continuity on each link: which server processes it is running, and how many links
// it has had before. The hub remembers the last report. A process that was running then is proof of the same site.
// After a restart, the count has to do:
//
//	                                    reports   the hub last heard   verdict
//	an image is taken after 4 links
//	the site links again                4         3                    same user, so no doubt
//	the site restarts with a new user   5         4                    it remembers the last link: same site
//	or a clone of the image starts      4         4                    it does not: a clone, with its own queue
//
// leaffind.go has all the rules for finding a site's queue.

// namedProcesses is how many of its servers a site names. A larger cluster is recognized by some of them.
const namedProcesses = 8

// Continuity is what a site reports of its past and its present. It is zero if the site reports nothing, as Weir 0.14.0
// does.
type Continuity struct {
	// EarlierLinks is how often the site has connected its own queue for the hub before this link.
	EarlierLinks uint64
	// Processes are digests of the ids of the site's running servers, followed by zeros. A server has a new id at each
	// start.
	Processes [namedProcesses]uint64
}

// NewContinuity returns the Continuity of a site whose running servers have some ids.
func NewContinuity(earlierLinks uint64, serverIDs []string) Continuity {
	c := Continuity{EarlierLinks: earlierLinks}
	for i, id := range serverIDs[:min(len(serverIDs), namedProcesses)] {
		c.Processes[i] = max(codec.HashBytes([]byte(id)), 1) // 0 marks an unused element
	}
	return c
}

// sharesProcessWith reports whether a server that ran at the former link is still running. That proves that the site is
// the same.
func (c *Continuity) sharesProcessWith(former *Continuity) bool {
	return slices.ContainsFunc(c.Processes[:], func(process uint64) bool { return process != 0 && slices.Contains(former.Processes[:], process) })
}

// remembers reports whether the site's disk has counted the former link. A disk that was copied before that link has
// not.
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
		return q.session.connections
	}
	return 0
}
