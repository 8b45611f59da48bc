package mqtt

import (
	"cmp"
	"slices"
)

// This file finds the queue that belongs to the system at the far end of a new leaf connection.
//
// A hub keeps a queue of MQTT messages for each site that dials it. When a site connects, it has to get the right queue
// back. With a new queue it would miss its backlog, and with another site's queue it would take that site's messages.
//
// A site is known by three things: its name, its user and its data directory. Operators change each of these from time
// to time, and they also install many sites from one disk image, so that different sites may agree in two of the three.
// The rule is that a site keeps its queue when one thing changes, provided that there is evidence against a clone:
//
//	what has changed    for example              the evidence that is needed
//	the name            a new container          the JetStream domain is the same, and the queue is not connected
//	the user            new credentials          the site shows that it had the last link, and may read the whole queue
//	the data directory  a restore on a new disk  its streams come from a backup, it has the same domain, and the
//	                                             queue is not connected
//
// A server without a configured name makes up a new one at each start. For such a site, the JetStream domain stands in
// for the name, and so may change as a name may.
//
// For example, the sites north and south are installed from one image and share a user. When south first connects, it
// looks like north under a new name. But north's queue is connected, so south gets a queue of its own. From then on,
// each site matches its own queue exactly.
//
// Two other kinds of queues have simpler rules (findWithoutIdentity): the queue for a system that we dial, and the
// queue in which arrived messages wait for room in a local stream.

// find returns the queue for a login, which describes a far end or names a local stream. It returns nil if there is
// none.
func (set *leafQueues) find(login *LeafLogin) *leafQueue {
	// A queue never changes its purpose: it stays for one local stream, for a system that we dial, or for a site that
	// dials us.
	candidates := slices.DeleteFunc(set.all(), func(q *leafQueue) bool {
		return q.farEnd.ParkedStream != login.ParkedStream || q.farEnd.weDial() != login.weDial()
	})

	if login.weDial() || !login.Identity.known() {
		return findWithoutIdentity(candidates, login)
	}
	return findSite(candidates, login)
}

// findWithoutIdentity finds the queue for a system that we dial, for a site that is known only by its
// LeafLogin.SystemHash, or for a local stream (whose hash is 0).
//
// It does not look at LeafLogin.Identity, and takes the first of three matches:
//
//  1. The queue has the same SystemHash.
//  2. We dial by the same remote, an entry in our configuration. Its queue goes to whichever system answers there.
//  3. The account has only one remote, whose addresses an operator may have edited.
func findWithoutIdentity(queues []*leafQueue, login *LeafLogin) *leafQueue {
	sameSystem := func(q *leafQueue) bool { return q.farEnd.SystemHash == login.SystemHash }
	sameRemote := func(q *leafQueue) bool { return login.weDial() && q.farEnd.RemoteID == login.RemoteID }
	onlyRemote := func(q *leafQueue) bool { return login.IsOnlyRemote && q.farEnd.IsOnlyRemote }
	return cmp.Or(firstWhere(queues, sameSystem), firstWhere(queues, sameRemote), firstWhere(queues, onlyRemote))
}

// findSite returns the queue of a site that has dialed us, or nil. It tries the strictest rule first, so a site that
// has a queue of its own never takes the queue of a similar site.
func findSite(queues []*leafQueue, site *LeafLogin) *leafQueue {
	return cmp.Or(
		firstWhere(queues, site.isUnchangedOwnerOf),
		firstWhere(queues, site.isOwnerBySystemHash),
		firstWhere(queues, site.isRenamedOwnerOf),
		findAfterUserChange(queues, site),
		findAfterDirectoryChange(queues, site),
	)
}

// isUnchangedOwnerOf reports whether the site has the name, the data directory and the user that a queue has recorded.
func (l *LeafLogin) isUnchangedOwnerOf(q *leafQueue) bool {
	same := l.agreementWith(&q.farEnd)
	return same.nameOrDomain() && same.directory && l.hasUserOf(q)
}

// isOwnerBySystemHash recognizes the owner of a queue that was last connected under an older release. Such a queue has
// recorded only one hash of the site's user, data directory and account.
func (l *LeafLogin) isOwnerBySystemHash(q *leafQueue) bool {
	return !q.farEnd.Identity.known() && q.farEnd.SystemHash == l.SystemHash
}

// isRenamedOwnerOf reports whether the site is the owner of a queue under a new name.
func (l *LeafLogin) isRenamedOwnerOf(q *leafQueue) bool {
	if q.session.Connected() {
		return false // the site with the former name is still there, so this one is a clone of its disk
	}
	same := l.agreementWith(&q.farEnd)
	// A named site has to keep its domain. For an unnamed site, the domain is the name, and so it may change.
	domainFits := same.domain || same.unnamed
	return same.directory && domainFits && l.hasUserOf(q)
}

// hasUserOf reports whether the site logs in as the user that a queue has recorded. An auth callout may admit users
// without naming them, and those all look alike. Such a user also has to be permitted to read the whole queue.
func (l *LeafLogin) hasUserOf(q *leafQueue) bool {
	if same := l.agreementWith(&q.farEnd); !same.user {
		return false
	}
	return l.Identity.hasNamedUser() || l.Permissions.mayTakeOver(q)
}

// findAfterUserChange returns the queue that a site has had under another user, or nil. Clones of one disk may differ in
// nothing but their users, so the site has to show that it is the very system that had the queue last
// (leafhistory.go).
func findAfterUserChange(queues []*leafQueue, site *LeafLogin) *leafQueue {
	var candidates []*leafQueue
	for _, q := range queues {
		if site.mayDifferOnlyInUserFrom(&q.farEnd) {
			candidates = append(candidates, q)
		}
	}

	isOnlyCandidate := len(candidates) == 1
	return firstWhere(candidates, func(q *leafQueue) bool {
		return site.hadLastLinkOf(q, isOnlyCandidate) && site.Permissions.mayTakeOver(q)
	})
}

// mayDifferOnlyInUserFrom reports whether the site agrees with all that is known of a former login, apart from the
// user.
func (l *LeafLogin) mayDifferOnlyInUserFrom(former *LeafLogin) bool {
	if !former.Identity.known() {
		return former.Name == l.Name // an older release has recorded nothing else
	}
	same := l.agreementWith(former)
	return same.name && same.domain && same.directory
}

// hadLastLinkOf reports whether the site is the system that has last connected a queue, and not a clone of its disk.
func (l *LeafLogin) hadLastLinkOf(q *leafQueue, isOnlyCandidate bool) bool {
	now, former := &l.Identity.History, &q.farEnd.Identity.History
	if now.sharesProcessWith(former) {
		return true // that is proof enough, even if the last link still seems to be alive
	}
	// After a restart, only the site's count of its links is left. The count proves nothing while the queue is
	// connected, because a clone of a running site has the same count. Nor can it choose among several clones.
	return now.hasCountedLinkOf(former) && !q.session.Connected() && isOnlyCandidate
}

// findAfterDirectoryChange returns the queue that a site has had with another data directory, or nil.
//
// A site that has been restored from a backup gets its queue back. A site on an empty disk does not, because it has
// neither sessions nor streams, and would discard the messages.
func findAfterDirectoryChange(queues []*leafQueue, site *LeafLogin) *leafQueue {
	id := &site.Identity
	// A site that has gone back to a release without queues reports no directory at all. If it has a lasting name, it
	// finds its queue too, so that the hub can stop filling that queue.
	isDowngraded := !id.hasDirectory() && id.HasConfiguredName
	if !id.Restored && !isDowngraded {
		return nil
	}
	if !id.hasNamedUser() {
		return nil // with another directory, only the user could show that this is the same site
	}

	q := newestWithNameAndUser(queues, site)
	if q != nil && q.session.Connected() {
		return nil // the original site is still running beside its restored copy
	}
	return q
}

// newestWithNameAndUser returns the newest queue that has recorded the site's name, domain and user, or nil. The queues
// are ordered by age.
func newestWithNameAndUser(queues []*leafQueue, site *LeafLogin) (newest *leafQueue) {
	for _, q := range queues {
		same := site.agreementWith(&q.farEnd)
		if !same.nameOrDomain() || !same.domain || !same.user {
			continue
		}
		if newest != nil && same.unnamed {
			return nil // several unnamed sites match, and any of them may be the one that was restored
		}
		newest = q
	}
	return newest
}

func firstWhere(queues []*leafQueue, fits func(*leafQueue) bool) *leafQueue {
	if at := slices.IndexFunc(queues, fits); at >= 0 {
		return queues[at]
	}
	return nil
}
