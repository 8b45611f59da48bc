package mqtt

import (
	"cmp"
	"slices"

	"weir/model/fields"
	"weir/model/mqtt/internal/codec"
	"weir/model/subject"
)

// This file finds the leaf queue (leafqueue.go) that belongs to a login, which is the description of the system at the far end of a link.
//
// A site is a system that dials this one, usually a leaf node that dials its hub. When the link comes up, the site has to get the queue that
// was kept for it: with a new queue it would miss its backlog, and with the queue of another site it would take that site's messages. A site
// is known by its name, its user and its data directory. Operators change each of these, so a site keeps its queue if one of them changes.
// A server without a server_name makes up a new name at each start, so for such an unnamed site the JetStream domain stands in for the name.
//
//	what has changed               for example              the site keeps its queue if
//	the name                       a new container          it has the same domain, and no connection holds the queue
//	the domain of an unnamed site  an edited configuration  no connection holds the queue
//	the user                       new credentials          it has a name and the same domain, it is no clone, and the new user may read the whole queue
//	the data directory             a restore on a new disk  its streams come from a backup, and no connection holds the queue
//
// findSite has these rules, and those for users whom an auth callout has not named, and for queues from before sites had identities.
//
// Suppose that the sites north and south are installed from one disk image, and share a user. South differs from north only in its name, but
// north holds the queue or has another domain. So south gets a queue of its own, and from then on each site matches its own queue exactly.

// LeafIdentity is what a far end is known by, apart from LeafLogin.Name. It needs rules.MQTTSitesKeepQueues, and is zero before.
type LeafIdentity struct {
	// Account is a digest of the account at the far end. It is 0 only in the zero LeafIdentity.
	Account uint64
	// User is a digest of the user of the connection. It is 0 for all users whom an auth callout has admitted without naming them.
	User uint64
	// Directory is a digest of the far end's data directory, or 0 if the far end keeps no queues.
	Directory uint64
	// Domain is its JetStream domain.
	Domain string
	// Named is set if LeafLogin.Name has been configured, and Restored if a stream of the far end comes from a backup.
	Named, Restored bool
	// Continuity tells a site with a new user from a clone of its disk.
	Continuity Continuity
}

func (id *LeafIdentity) known() bool        { return id.Account != 0 }
func (id *LeafIdentity) hasOwnUser() bool   { return id.User != 0 }
func (id *LeafIdentity) hasDirectory() bool { return id.Directory != 0 }

func (id *LeafIdentity) append(dst []byte) []byte {
	dst = fields.AppendText(codec.AppendUvarints(dst, id.User, id.Account, id.Directory), id.Domain)
	return id.Continuity.Append(fields.AppendBool(fields.AppendBool(dst, id.Named), id.Restored))
}

func readLeafIdentity(r *fields.Reader) LeafIdentity {
	return LeafIdentity{
		User: r.Uvarint(), Account: r.Uvarint(), Directory: r.Uvarint(), Domain: string(r.Bytes()), Named: r.Bool(), Restored: r.Bool(),
		Continuity: ReadContinuity(r),
	}
}

// FarSystem returns a number that is the same for all accounts and users of the far end, or 0 if its data directory is not known.
func (l *LeafLogin) FarSystem() uint64 {
	id := &l.Identity
	if !id.hasDirectory() {
		return 0
	}

	const (
		neverZero = 1 // is set in each result, because 0 stands for an unknown system
		ofDomain  = 0 // a third input, so that a domain does not hash like a name with the same text
	)
	if !id.Named {
		return codec.Hash(id.Directory, codec.HashBytes([]byte(id.Domain)), ofDomain) | neverZero
	}
	return codec.Hash(id.Directory, codec.HashBytes([]byte(l.Name))) | neverZero
}

// agreement says in which parts two logins agree. All its fields are false unless both logins have an identity, with the same account.
type agreement struct {
	// name is set if both logins have the same configured name, and unnamed if neither login has a configured name.
	name, unnamed bool
	// Each of these is set if both logins have the same value. An unknown directory equals no other.
	user, directory, domain bool
}

func (l *LeafLogin) agreementWith(other *LeafLogin) agreement {
	a, b := &l.Identity, &other.Identity
	if !a.known() || !b.known() || a.Account != b.Account {
		return agreement{}
	}
	return agreement{
		name:      a.Named && b.Named && l.Name == other.Name,
		unnamed:   !a.Named && !b.Named,
		user:      a.User == b.User,
		directory: a.hasDirectory() && a.Directory == b.Directory,
		domain:    a.Domain == b.Domain,
	}
}

// nameOrDomain reports whether the two logins have the same name, or else no names and the same domain.
func (same agreement) nameOrDomain() bool { return same.name || same.unnamed && same.domain }

// isRebuildOf reports whether a far end seems to be the former far end of its queue, set up anew on an empty disk. The queue then holds back
// messages until an operator has restored the streams there (leafawait.go).
func (l *LeafLogin) isRebuildOf(former *LeafLogin) bool {
	hasOtherData := l.System != former.System && !l.agreementWith(former).directory
	// A system with another configured name is a different one, such as a standby hub, and is not expected to get the former one's streams.
	hasOtherName := l.Identity.Named && former.Identity.Named && l.Name != former.Name
	return hasOtherData && !hasOtherName
}

// find returns the queue of a far end, or the parked queue of a stream (leafparked.go). It returns nil if there is none.
func (set *leafQueues) find(login *LeafLogin) *leafQueue {
	// A parked queue is only for its stream. The queue for a system that this one dials is never given to a site, nor the reverse.
	candidates := slices.DeleteFunc(set.all(), func(q *leafQueue) bool {
		return q.login.Stream != login.Stream || q.login.isDialed() != login.isDialed()
	})
	if !login.isDialed() && login.Identity.known() {
		return findSite(candidates, login)
	}

	// A remote is an entry of this system's configuration that names a far end to dial. The queue of a remote goes to whichever system answers
	// there. If the remote's addresses have been edited, its queue is still found as long as the account has no other remote.
	// For a site without an identity, only the first rule can match. It also matches the parked queue of a stream, whose System is 0.
	return cmp.Or(
		firstWhere(candidates, func(q *leafQueue) bool { return q.login.System == login.System }),
		firstWhere(candidates, func(q *leafQueue) bool { return login.isDialed() && q.login.Remote == login.Remote }),
		firstWhere(candidates, func(q *leafQueue) bool { return login.SoleRemote && q.login.SoleRemote }),
	)
}

// findSite returns the queue of a site among some queues, or nil. The rules are tried from the strictest to the most lenient, so a site
// never takes the queue of a similar site while it has one of its own.
func findSite(queues []*leafQueue, login *LeafLogin) *leafQueue {
	// The users whom an auth callout has not named all look alike. Such a user has to show by its permissions that it may have the queue.
	sameUser := func(same agreement, q *leafQueue) bool {
		return same.user && (login.Identity.hasOwnUser() || login.Rules.mayTakeOver(q))
	}
	unchanged := func(q *leafQueue) bool {
		same := login.agreementWith(&q.login)
		return same.nameOrDomain() && same.directory && sameUser(same, q)
	}
	// A queue that was last connected before rules.MQTTSitesKeepQueues has no identity, so it is found by System.
	withoutIdentity := func(q *leafQueue) bool { return !q.login.Identity.known() && q.login.System == login.System }
	renamed := func(q *leafQueue) bool {
		same := login.agreementWith(&q.login)
		// Either the name has changed within one domain, or there is no name, and the domain that stands in for it has changed.
		onlyNameDiffers := same.directory && (same.domain || same.unnamed)
		// If the queue is connected, the site with the former name is still there, and this site is a clone of its disk.
		return onlyNameDiffers && !q.Connected() && sameUser(same, q)
	}

	return cmp.Or(
		firstWhere(queues, unchanged), firstWhere(queues, withoutIdentity), firstWhere(queues, renamed),
		findFormerUser(queues, login), findFormerDirectory(queues, login),
	)
}

// findFormerUser returns the queue that a site has had with another user, or nil. Clones of one disk may differ in nothing but their users,
// so the site has to show that it is the system that had the queue last (leafcontinuity.go).
func findFormerUser(queues []*leafQueue, login *LeafLogin) *leafQueue {
	var namesakes []*leafQueue
	for _, q := range queues {
		same := login.agreementWith(&q.login)
		mayBeNamesake := !q.login.Identity.known() && q.login.Name == login.Name
		if same.name && same.domain && same.directory || mayBeNamesake {
			namesakes = append(namesakes, q)
		}
	}

	return firstWhere(namesakes, func(q *leafQueue) bool {
		now, former := &login.Identity.Continuity, &q.login.Identity.Continuity
		// A site that has not restarted gets its queue even if the connection of the former user still seems alive.
		stillRuns := now.sharesProcessWith(former)
		// A clone of a running site remembers that site's link too. And among several clones, the counts of links prove nothing.
		hasRestarted := now.remembers(former) && !q.Connected() && len(namesakes) == 1
		return (stillRuns || hasRestarted) && login.Rules.mayTakeOver(q)
	})
}

// findFormerDirectory returns the queue that a site has had with another data directory, or nil. Only a site that has been restored
// gets that queue. A site on an empty disk has neither sessions nor streams, and would discard the messages.
// A site that has gone back to a release without queues finds the queue too, but only so that an IdleLeaf can stop it from filling.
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
	if newest == nil || newest.Connected() { // if it is connected, the original site is still running beside its restored copy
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

// mayTakeOver reports whether a user with these permissions may have the queue of another user. Whoever has a queue can read its messages,
// and the messages that it may not read are dropped. So the new user has to be permitted all that the queue keeps.
func (r *LeafRules) mayTakeOver(q *leafQueue) bool {
	if r.equal(&q.login.Rules) {
		return true
	}

	permitsAll := func(pattern string) bool {
		covers := func(allowed string) bool { return subject.Subset(pattern, allowed) }
		overlaps := func(denied string) bool { return subject.Overlaps(pattern, denied) }
		return (!r.Listed || slices.ContainsFunc(r.Allow, covers)) && !slices.ContainsFunc(r.Deny, overlaps)
	}
	if len(q.subscriptions) == 0 && q.messages() > 0 {
		return permitsAll(">") // no filter says what the messages are
	}
	for _, filter := range q.subscriptions {
		if pattern := filter.Filter.Pattern; !permitsAll(pattern) || !permitsAll(QueuedPrefix+pattern) {
			return false
		}
	}
	return true
}
