package mqtt

import (
	"cmp"
	"slices"

	"weir/model/fields"
	"weir/model/subject"
)

// A hub has to give a site the queue that it has kept for that site, and never the queue of another. It knows a site by its name, its user
// and its data directory. Operators change each of these, so a site keeps its queue if one of the three changes:
//
//	what has changed    for example              the site keeps its queue if
//	the name            a new container          it has the same JetStream domain, and no connection holds the queue
//	the user            new credentials          it has a name, and the new user may read all that the queue keeps
//	the data directory  a restore on a new disk  its sessions come from a backup, and no connection holds the queue
//
// Suppose that the sites north and south are installed from one disk image, and share a user. South differs from north only in its name, but
// north holds the queue or has another domain. So south gets a queue of its own, and from then on each site matches its own queue exactly.
//
// A server without a server_name makes up a new name at each start. Its domain therefore stands in for its name.

// LeafIdentity is what a far end is known by, apart from LeafLogin.Name. It needs rules.MQTTSitesKeepQueues, and is zero before.
type LeafIdentity struct {
	// Account is a digest of the account at the far end, and is never 0.
	Account uint64
	// User is a digest of the user of the connection. It is 0 for all users whom a callout has admitted without naming them.
	User uint64
	// Directory is a digest of the far end's data directory, or 0 if the far end keeps no queues.
	Directory uint64
	// Domain is its JetStream domain.
	Domain string
	// Named is set if LeafLogin.Name has been configured, and Restored if the sessions of the far end come from a backup.
	Named, Restored bool
}

func (id *LeafIdentity) known() bool { return id.Account != 0 }

func (id *LeafIdentity) append(dst []byte) []byte {
	dst = fields.AppendText(appendUvarints(dst, id.User, id.Account, id.Directory), id.Domain)
	return fields.AppendBool(fields.AppendBool(dst, id.Named), id.Restored)
}

func readLeafIdentity(r *fields.Reader) LeafIdentity {
	return LeafIdentity{User: r.Uvarint(), Account: r.Uvarint(), Directory: r.Uvarint(), Domain: string(r.Bytes()), Named: r.Bool(), Restored: r.Bool()}
}

// FarSystem returns a number that is the same for all accounts and users of the far end, or 0 if its data directory is not known.
func (l *LeafLogin) FarSystem() uint64 {
	id := &l.Identity
	if id.Directory == 0 {
		return 0
	}
	if !id.Named {
		return hashOf(id.Directory, hashBytes([]byte(id.Domain)), 0) | 1
	}
	return hashOf(id.Directory, hashBytes([]byte(l.Name))) | 1
}

// likeness says in what two logins agree. It is all false unless both have an identity, with the same account.
type likeness struct {
	// name is set only for configured names. unnamed is set if neither login has one.
	name, unnamed           bool
	user, directory, domain bool
}

func (l *LeafLogin) likenessTo(other *LeafLogin) likeness {
	a, b := &l.Identity, &other.Identity
	if !a.known() || !b.known() || a.Account != b.Account {
		return likeness{}
	}
	return likeness{
		name: a.Named && b.Named && l.Name == other.Name, unnamed: !a.Named && !b.Named,
		user: a.User == b.User, directory: a.Directory != 0 && a.Directory == b.Directory, domain: a.Domain == b.Domain,
	}
}

// namesakes reports whether the two logins have one name, or else no names and one domain.
func (like likeness) namesakes() bool { return like.name || like.unnamed && like.domain }

// replaces reports whether a far end is a new system in the place of a former one, so that it may yet get the streams of that. A hub with
// another name is a standby, and not a rebuilt hub.
func (l *LeafLogin) replaces(former *LeafLogin) bool {
	like := l.likenessTo(former)
	standby := l.Identity.Named && former.Identity.Named && l.Name != former.Name
	return l.System != former.System && !like.directory && !standby
}

// find returns the queue of a far end or of a stream, or nil.
func (q *leafQueues) find(login *LeafLogin) *Session {
	candidates := slices.DeleteFunc(q.all(), func(s *Session) bool {
		return s.leaf.Stream != login.Stream || (s.leaf.Remote != 0) != (login.Remote != 0)
	})
	if login.Remote == 0 && login.Identity.known() {
		return findSite(candidates, login)
	}

	// The queue of a remote goes to whichever system answers there. It also follows a remote whose addresses have been edited, provided
	// that it cannot be mistaken for that of another remote.
	return cmp.Or(
		firstWhere(candidates, func(s *Session) bool { return s.leaf.System == login.System }),
		firstWhere(candidates, func(s *Session) bool { return login.Remote != 0 && s.leaf.Remote == login.Remote }),
		firstWhere(candidates, func(s *Session) bool { return login.SoleRemote && s.leaf.SoleRemote }),
	)
}

// findSite is find for a far end that has dialed this system. The queues are ordered by age.
func findSite(queues []*Session, login *LeafLogin) *Session {
	sameUser := func(like likeness, s *Session) bool {
		return like.user && (login.Identity.User != 0 || login.Rules.mayTakeOver(s))
	}
	unchanged := func(s *Session) bool {
		like := login.likenessTo(&s.leaf.LeafLogin)
		return like.namesakes() && like.directory && sameUser(like, s)
	}
	// Such a queue has not been linked since the upgrade to rules.MQTTSitesKeepQueues.
	withoutIdentity := func(s *Session) bool { return !s.leaf.Identity.known() && s.leaf.System == login.System }
	renamed := func(s *Session) bool {
		like := login.likenessTo(&s.leaf.LeafLogin)
		return like.directory && (like.domain || like.unnamed) && s.gateway == nil && sameUser(like, s)
	}
	hasNewUser := func(s *Session) bool {
		// The connection of the former user may still seem alive. Without a name, the user is all that tells a site from its clones.
		like := login.likenessTo(&s.leaf.LeafLogin)
		return like.name && like.directory && login.Rules.mayTakeOver(s)
	}

	return cmp.Or(
		firstWhere(queues, unchanged), firstWhere(queues, withoutIdentity), firstWhere(queues, renamed), firstWhere(queues, hasNewUser),
		findFormerDirectory(queues, login),
	)
}

// findFormerDirectory returns the queue that a site has had with another data directory, or nil. A site on an empty disk must not get it,
// because it has no sessions, and would discard the messages. A site that keeps no queues finds it only to stop it.
func findFormerDirectory(queues []*Session, login *LeafLogin) *Session {
	id := &login.Identity
	if keepsNoQueues := id.Directory == 0 && id.Named; !id.Restored && !keepsNoQueues || id.User == 0 {
		return nil
	}

	var newest *Session
	for _, s := range queues {
		like := login.likenessTo(&s.leaf.LeafLogin)
		if !like.namesakes() || !like.user {
			continue
		}
		if newest != nil && like.unnamed {
			return nil // any of these sites may have been restored
		}
		newest = s
	}
	if newest == nil || newest.gateway != nil {
		return nil
	}
	return newest
}

func firstWhere(queues []*Session, fits func(*Session) bool) *Session {
	if at := slices.IndexFunc(queues, fits); at >= 0 {
		return queues[at]
	}
	return nil
}

// mayTakeOver reports whether a user with these rules may have the queue of another user. Whoever has a queue can read its messages, and
// drops those that it may not read.
func (r *LeafRules) mayTakeOver(s *Session) bool {
	if r.equal(&s.leaf.Rules) {
		return true
	}

	permitsAll := func(pattern string) bool {
		covers := func(allowed string) bool { return subject.Subset(pattern, allowed) }
		overlaps := func(denied string) bool { return subject.Overlaps(pattern, denied) }
		return (!r.Listed || slices.ContainsFunc(r.Allow, covers)) && !slices.ContainsFunc(r.Deny, overlaps)
	}
	if len(s.subscriptions) == 0 && s.messages() > 0 {
		return permitsAll(">") // no filter says what the messages are
	}
	return !slices.ContainsFunc(s.subscriptions, func(sub *Subscription) bool {
		return !permitsAll(sub.Filter.Pattern) || !permitsAll(QueuedPrefix+sub.Filter.Pattern)
	})
}
