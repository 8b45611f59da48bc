package mqtt

import (
	"weir/model/fields"
	"weir/model/mqtt/internal/codec"
)

// This file describes and compares the systems at the far ends of leaf connections.
//
// A hub keeps a queue of MQTT messages for each site that dials it, and has to recognize the site when it returns. A
// single id would not do, because operators rename sites, change their credentials, restore them on new disks, and
// clone their disks. So the hub records several facts, as a LeafIdentity, and compares them one by one:
//
//	            name    user    data directory
//	recorded    north   alice   7f3a
//	arriving    north   bob     7f3a
//	agreement   yes     no      yes
//
// The facts arrive in a LeafLogin, the description of the far end that a server writes to the log when a connection
// comes up. leaffind.go decides which agreements are enough to give the site its former queue.
//
// The same facts serve a site in two ways: to keep a message from returning to the hub that has sent it (FarSystemID),
// and to notice that its hub has lost its disk (isRebuildOf).

// LeafIdentity is what a far end is known by, apart from its name (LeafLogin.Name). It is zero until the cluster has
// been upgraded to version 18.
type LeafIdentity struct {
	// Account is a digest of the account at the far end. It is 0 only in the zero LeafIdentity.
	Account uint64
	// User is a digest of the user of the connection. It is 0 for all users whom an auth callout has admitted without
	// naming them.
	User uint64
	// Directory is a digest of the id of the far end's data directory or cluster. A copy of the disk has the same id.
	// Directory is 0 if the far end keeps no queues.
	Directory uint64
	// Domain is its JetStream domain.
	Domain string
	// HasConfiguredName is set if an operator has chosen LeafLogin.Name. Otherwise the name changes at each start.
	HasConfiguredName bool
	// Restored is set if a stream of the far end comes from a backup.
	Restored bool
	// History has the far end's running servers and its number of earlier connections. These distinguish a site with a
	// new user from a clone of its disk.
	History LinkHistory
}

// known reports whether there is an identity at all.
func (id *LeafIdentity) known() bool { return id.Account != 0 }

// hasNamedUser reports whether the user has a name, by which it can be distinguished from other users.
func (id *LeafIdentity) hasNamedUser() bool { return id.User != 0 }

func (id *LeafIdentity) hasDirectory() bool { return id.Directory != 0 }

func (id *LeafIdentity) append(dst []byte) []byte {
	dst = codec.AppendUvarints(dst, id.User, id.Account, id.Directory)
	dst = fields.AppendText(dst, id.Domain)
	dst = fields.AppendBool(dst, id.HasConfiguredName)
	dst = fields.AppendBool(dst, id.Restored)
	return id.History.Append(dst)
}

func readLeafIdentity(r *fields.Reader) LeafIdentity {
	return LeafIdentity{
		User:              r.Uvarint(),
		Account:           r.Uvarint(),
		Directory:         r.Uvarint(),
		Domain:            string(r.Bytes()),
		HasConfiguredName: r.Bool(),
		Restored:          r.Bool(),
		History:           ReadLinkHistory(r),
	}
}

// FarSystemID returns a number that identifies the far end as a whole, or 0 if its data directory is not known. Suppose
// that the accounts A and B both have links to one hub, and that B imports messages from A. Both links have the same
// FarSystemID, so B does not send the hub a message that A has got from there.
func (l *LeafLogin) FarSystemID() uint64 {
	id := &l.Identity
	if !id.hasDirectory() {
		return 0
	}

	const (
		// Each result has this bit, because 0 stands for an unknown system.
		neverZero = 1
		// This extra input keeps a domain from hashing like a name with the same text.
		ofDomain = 0
	)
	if !id.HasConfiguredName {
		return codec.Hash(id.Directory, codec.HashBytes([]byte(id.Domain)), ofDomain) | neverZero
	}
	return codec.Hash(id.Directory, codec.HashBytes([]byte(l.Name))) | neverZero
}

// agreement says in which parts two logins agree. All its fields are false unless both logins have an identity, with
// the same account.
type agreement struct {
	// name is set if both logins have the same configured name, and unnamed if neither login has a configured name.
	name, unnamed bool
	// Each of these is set if both logins have the same value. Two users without names agree, because a site with such
	// a user has to match itself. An unknown directory agrees with no other.
	user, directory, domain bool
}

func (l *LeafLogin) agreementWith(other *LeafLogin) agreement {
	a, b := &l.Identity, &other.Identity
	if !a.known() || !b.known() || a.Account != b.Account {
		return agreement{}
	}
	return agreement{
		name:      a.HasConfiguredName && b.HasConfiguredName && l.Name == other.Name,
		unnamed:   !a.HasConfiguredName && !b.HasConfiguredName,
		user:      a.User == b.User,
		directory: a.hasDirectory() && a.Directory == b.Directory,
		domain:    a.Domain == b.Domain,
	}
}

// nameOrDomain reports whether the two logins have the same name, or else no names and the same domain.
func (same agreement) nameOrDomain() bool {
	if same.unnamed {
		return same.domain
	}
	return same.name
}

// isRebuildOf reports whether a far end seems to be the former far end of its queue, set up anew on an empty disk. The
// queue then holds back messages until an operator has restored the streams there (leafawait.go).
func (l *LeafLogin) isRebuildOf(former *LeafLogin) bool {
	// SystemHash covers the user and the account as well as the directory, so a new hash alone does not prove a new
	// disk.
	hasOtherData := l.SystemHash != former.SystemHash && !l.agreementWith(former).directory
	// A system with another configured name is a different one, such as a standby hub, and is not expected to get the
	// former one's streams.
	hasOtherName := l.Identity.HasConfiguredName && former.Identity.HasConfiguredName && l.Name != former.Name
	return hasOtherData && !hasOtherName
}
