package mqtt

import (
	"slices"

	"weir/model/fields"
	"weir/model/mqtt/internal/codec"
)

// This file lets a hub distinguish a site that has got new credentials from a clone of that site's disk.
//
// A hub keeps a queue of MQTT messages for each site that dials it. When a site arrives with a known name and data
// directory but another user, there are two explanations. Either an operator has changed the site's credentials, and
// the site has to keep its queue. Or a second machine was installed from an image of the site's disk, and must not take
// the first one's messages.
//
// To settle this, a site reports its LinkHistory on each link, which is one lifetime of its leaf connection. The
// history says which server processes the site is running, and how many links it has had before. The hub remembers the
// last report. If a process from that report is still running, the site is the same.
//
// After a restart, only the count is left as evidence: the same site reports more earlier links than the hub last
// heard. Suppose that an image is taken after 4 links. The site then links again, and reports 4. Later, a system with a
// new user reports:
//
//	5 earlier links  Its disk has counted the last link, so it is the same site.
//	4 earlier links  Its disk has missed the last link, so it is a clone, and gets a queue of its own.
//
// leaffind.go has all the rules for finding a site's queue.

// reportedProcesses is how many of its servers a site names at most. A larger cluster reports only the first eight.
const reportedProcesses = 8

// noProcess marks an unused element of LinkHistory.Processes.
const noProcess = 0

// LinkHistory is what a site reports of its past and its present. It is zero if the site reports nothing, as Weir
// 0.14.0 does.
type LinkHistory struct {
	// EarlierLinks is how many links to the hub the site has had before this one. The site keeps a queue for the hub
	// too, and stores the count with that queue.
	EarlierLinks uint64
	// Processes are digests of the ids of the site's running servers, followed by zeros. A server has a new id at each
	// start.
	Processes [reportedProcesses]uint64
}

// NewLinkHistory returns the LinkHistory of a site whose running servers have the given ids.
func NewLinkHistory(earlierLinks uint64, serverIDs []string) LinkHistory {
	h := LinkHistory{EarlierLinks: earlierLinks}
	for i, id := range serverIDs[:min(len(serverIDs), reportedProcesses)] {
		h.Processes[i] = max(codec.HashBytes([]byte(id)), noProcess+1) // a digest must not look unused
	}
	return h
}

// sharesProcessWith reports whether a server that ran at the former link is still running. That proves that the site is
// the same.
func (h *LinkHistory) sharesProcessWith(former *LinkHistory) bool {
	return slices.ContainsFunc(h.Processes[:], func(process uint64) bool {
		return process != noProcess && slices.Contains(former.Processes[:], process)
	})
}

// hasCountedLinkOf reports whether the site's disk has counted the former link. A disk that was copied before that link
// has not.
func (h *LinkHistory) hasCountedLinkOf(former *LinkHistory) bool {
	wasReported := *former != LinkHistory{}
	return wasReported && h.EarlierLinks > former.EarlierLinks
}

// Append appends the encoding of h.
func (h *LinkHistory) Append(dst []byte) []byte {
	return codec.AppendUvarints(codec.AppendUvarints(dst, h.EarlierLinks), h.Processes[:]...)
}

// ReadLinkHistory decodes the output of LinkHistory.Append.
func ReadLinkHistory(r *fields.Reader) LinkHistory {
	h := LinkHistory{EarlierLinks: r.Uvarint()}
	for i := range h.Processes {
		h.Processes[i] = r.Uvarint()
	}
	return h
}

// LinksSoFar returns how often the queue for a far end has been connected, or 0 if there is no such queue. A site
// reports this number as EarlierLinks.
func (t *Table) LinksSoFar(login *LeafLogin) uint64 {
	if q := t.leafQueues.find(login); q != nil {
		return q.session.connections
	}
	return 0
}
