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
//	the user            new credentials          the site remembers its last link, and may read the whole queue
//	the data directory  a restore on a new disk  its streams come from a backup, and the queue is not connected
//
// A server without a configured name makes up a new one at each start. For such a site, the JetStream domain stands in
// for the name.
//
// For example, the sites north and south are installed from one image and share a user. When south first connects, it
// looks like north under a new name. But north's queue is connected, so south gets a queue of its own. From then on,
// each site matches its own queue exactly.

// find returns the queue for a login, which describes a far end or names a local stream. It returns nil if there is
// none.
func (set *leafQueues) find(login *LeafLogin) *leafQueue {
	// A queue never changes its purpose: it stays for one local stream, for a system that we dial, or for a site that
	// dials us.
	candidates := slices.DeleteFunc(set.all(), func(q *leafQueue) bool {
		return q.login.Stream != login.Stream || q.login.weDial() != login.weDial()
	})

	if login.weDial() || !login.Identity.known() {
		return findWithoutIdentity(candidates, login)
	}
	return findSite(candidates, login)
}

// findWithoutIdentity finds the queue for a system that we dial, for a site that is known only by its LeafLogin.System,
// or for a local stream (whose System is 0).
//
// A system that we dial is named by a remote, an entry in our configuration. The remote's queue goes to whichever
// system answers there. If an operator has edited the remote's addresses, the queue is still found as long as the
// account has no other remote.
func findWithoutIdentity(queues []*leafQueue, login *LeafLogin) *leafQueue {
	sameSystem := func(q *leafQueue) bool { return q.login.System == login.System }
	sameRemote := func(q *leafQueue) bool { return login.weDial() && q.login.Remote == login.Remote }
	onlyRemote := func(q *leafQueue) bool { return login.SoleRemote && q.login.SoleRemote }
	return cmp.Or(firstWhere(queues, sameSystem), firstWhere(queues, sameRemote), firstWhere(queues, onlyRemote))
}

// findSite returns the queue of a site that has dialed us, or nil. It tries the strictest rule first, so a site that
// has a queue of its own never takes the queue of a similar site.
func findSite(queues []*leafQueue, site *LeafLogin) *leafQueue {
	return cmp.Or(
		firstWhere(queues, site.isUnchangedOwnerOf),
		firstWhere(queues, site.isOwnerBySystem),
		firstWhere(queues, site.isRenamedOwnerOf),
		findFormerUser(queues, site),
		findFormerDirectory(queues, site),
	)
}

// isUnchangedOwnerOf reports whether the site has the name, the data directory and the user that a queue has recorded.
func (l *LeafLogin) isUnchangedOwnerOf(q *leafQueue) bool {
	same := l.agreementWith(&q.login)
	return same.nameOrDomain() && same.directory && l.hasUserOf(q)
}

// isOwnerBySystem recognizes the owner of a queue that was last connected under an older release. Such a queue has
// recorded only one hash of the site's user, data directory and account.
func (l *LeafLogin) isOwnerBySystem(q *leafQueue) bool {
	return !q.login.Identity.known() && q.login.System == l.System
}

// isRenamedOwnerOf reports whether the site is the owner of a queue under a new name.
func (l *LeafLogin) isRenamedOwnerOf(q *leafQueue) bool {
	if q.session.Connected() {
		return false // the site with the former name is still there, so this one is a clone of its disk
	}
	same := l.agreementWith(&q.login)
	// A named site has to keep its domain. For an unnamed site, the domain is the name, and so it may change.
	domainFits := same.domain || same.unnamed
	return same.directory && domainFits && l.hasUserOf(q)
}

// hasUserOf reports whether the site logs in as the user that a queue has recorded. An auth callout may admit users
// without naming them, and those all look alike. Such a user also has to be permitted to read the whole queue.
func (l *LeafLogin) hasUserOf(q *leafQueue) bool {
	return l.agreementWith(&q.login).user && (l.Identity.hasOwnUser() || l.Rules.mayTakeOver(q))
}

// findFormerUser returns the queue that a site has had under another user, or nil. Clones of one disk may differ in
// nothing but their users, so the site has to show that it is the very system that had the queue last
// (leafcontinuity.go).
func findFormerUser(queues []*leafQueue, site *LeafLogin) *leafQueue {
	// The namesakes are the queues that may differ from the site only in the user.
	var namesakes []*leafQueue
	for _, q := range queues {
		same := site.agreementWith(&q.login)
		matchesButForUser := same.name && same.domain && same.directory
		onlyNameIsKnown := !q.login.Identity.known() && q.login.Name == site.Name
		if matchesButForUser || onlyNameIsKnown {
			namesakes = append(namesakes, q)
		}
	}

	return firstWhere(namesakes, func(q *leafQueue) bool {
		now, former := &site.Identity.Continuity, &q.login.Identity.Continuity
		// A process that had the last link is proof enough, even if that link still seems to be alive.
		stillRuns := now.sharesProcessWith(former)
		// After a restart, only the site's count of its links is left. The count proves nothing while the queue is
		// connected, because a clone of a running site has the same count. Nor can it choose among several clones.
		hasRestarted := now.remembers(former) && !q.session.Connected() && len(namesakes) == 1
		return (stillRuns || hasRestarted) && site.Rules.mayTakeOver(q)
	})
}

// findFormerDirectory returns the queue that a site has had with another data directory, or nil.
//
// A site that has been restored from a backup gets its queue back. A site on an empty disk does not, because it has
// neither sessions nor streams, and would discard the messages. A site that has gone back to a release without queues
// reports no directory at all. It finds its queue too, but only so that the hub can stop filling it.
func findFormerDirectory(queues []*leafQueue, login *LeafLogin) *leafQueue {
	id := &login.Identity
	keepsNoQueues := !id.hasDirectory() && id.Named
	mayHaveFormerQueue := id.Restored || keepsNoQueues
	if !mayHaveFormerQueue || !id.hasOwnUser() { // with another directory, only the user shows that this is the same site
		return nil
	}

	var newest *leafQueue // the queues of leaf nodes are ordered by age, so the last match is the newest
	for _, q := range queues {
		same := login.agreementWith(&q.login)
		if !same.nameOrDomain() || !same.user {
			continue
		}
		if newest != nil && same.unnamed {
			return nil // several unnamed sites match, and any of them may be the one that was restored
		}
		newest = q
	}
	if newest == nil || newest.session.Connected() { // if it is connected, the original site is still running beside its restored copy
		return nil
	}
	return newest
}

func firstWhere(queues []*leafQueue, fits func(*leafQueue) bool) *leafQueue {
	if at := slices.IndexFunc(queues, fits); at >= 0 {
		return queues[at]
	}
	return nil
}
