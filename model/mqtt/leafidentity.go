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
// leaffind.go decides which agreements are enough to give the site its former queue.

// LeafIdentity is what a far end is known by, apart from its name (LeafLogin.Name). It is zero while the cluster's
// version is older than rules.MQTTSitesKeepQueues.
type LeafIdentity struct {
	// Account is a digest of the account at the far end. It is 0 only in the zero LeafIdentity.
	Account uint64
	// User is a digest of the user of the connection. It is 0 for all users whom an auth callout has admitted without
	// naming them.
	User uint64
	// Directory is a digest of the far end's data directory, or 0 if the far end keeps no queues.
	Directory uint64
	// Domain is its JetStream domain.
	Domain string
	// HasConfiguredName is set if LeafLogin.Name has been configured, and Restored if a stream of the far end comes
	// from a backup.
	HasConfiguredName, Restored bool
	// History tells a site with a new user from a clone of its disk.
	History LinkHistory
}

// known reports whether there is an identity at all.
func (id *LeafIdentity) known() bool { return id.Account != 0 }

// hasOwnUser reports whether the user tells this far end from others.
func (id *LeafIdentity) hasOwnUser() bool   { return id.User != 0 }
func (id *LeafIdentity) hasDirectory() bool { return id.Directory != 0 }

func (id *LeafIdentity) append(dst []byte) []byte {
	dst = fields.AppendText(codec.AppendUvarints(dst, id.User, id.Account, id.Directory), id.Domain)
	return id.History.Append(fields.AppendBool(fields.AppendBool(dst, id.HasConfiguredName), id.Restored))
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

// FarSystemID returns a number that identifies the far end as a whole, whichever of its accounts and users a link is
// for. It keeps a message that one account has got from a hub from going back to that hub through another account. The
// result is 0 if the far end's data directory is not known.
func (l *LeafLogin) FarSystemID() uint64 {
	id := &l.Identity
	if !id.hasDirectory() {
		return 0
	}

	const (
		neverZero = 1 // is set in each result, because 0 stands for an unknown system
		ofDomain  = 0 // a third input, so that a domain does not hash like a name with the same text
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
	// Each of these is set if both logins have the same value. An unknown directory equals no other.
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
	hasOtherData := l.SystemHash != former.SystemHash && !l.agreementWith(former).directory
	// A system with another configured name is a different one, such as a standby hub, and is not expected to get the
	// former one's streams.
	hasOtherName := l.Identity.HasConfiguredName && former.Identity.HasConfiguredName && l.Name != former.Name
	return hasOtherData && !hasOtherName
}
