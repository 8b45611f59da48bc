package session

import (
	"weir/model/header"
	"weir/model/rights"
	"weir/node/broker/subs"
)

// The will of an MQTT client is published long after it was admitted. By then its user may have other permissions, and a stream that did
// not exist may capture it.

// AdmitWill makes the further checks that a will needs after Admit. It returns the header to store, which lacks a rollup that the user
// may not make in every stream. rule explains a refusal or that removal, and is otherwise empty.
func (q *MQTT) AdmitWill(to, hdr []byte) (admitted []byte, rule string, permitted bool) {
	p := &q.session.policy
	need := p.unmetInAnyStream(to, hdr)
	if need != nil && need.Cause == header.Rollup {
		rule = "the will is kept without " + header.Rollup + ", which needs the right to publish to every subject or to purge every stream"
		hdr = header.Delete(hdr, header.Rollup)
		need = p.unmetInAnyStream(to, hdr)
	}
	if need != nil {
		return nil, need.Rule(), false
	}
	return hdr, rule, true
}

// MayKeepWill reports whether the present permissions allow the subject and header that AdmitWill has admitted.
func (q *MQTT) MayKeepWill(to, hdr []byte) bool { return q.session.policy.mayKeepWill(to, hdr) }

// WillAuthor returns what Config.ForbidsWill needs to know about the client's user.
func (q *MQTT) WillAuthor() string { return q.session.identity.Principal(q.session.Way()) }

// ForbidsWill reports whether the author of a will has lost the permission for it. table has the subscriptions of the account. A user that
// has been removed has no permissions to go by, and its will announces that the device is gone.
func (c *Config) ForbidsWill(account string, table *subs.Table, author string, to, hdr []byte) bool {
	permissions := c.Auth.PermissionsOf(account, author)
	if permissions == nil {
		return false
	}
	p := policy{table: table, account: account, system: account == c.SystemAccount}
	p.setPermissions(permissions, nil)
	return !p.mayKeepWill(to, hdr)
}

func (p *policy) mayKeepWill(to, hdr []byte) bool {
	return p.mayCause(to) && p.unmet(to, nil, hdr, nil) == nil && p.unmetInAnyStream(to, hdr) == nil
}

var everyPurge = []byte("$JS.API.STREAM.PURGE.*")

// unmetInAnyStream is unmet for a message whose stream may not exist yet. It holds the user to the subjects that the header fields name.
func (p *policy) unmetInAnyStream(to, hdr []byte) *rights.Need {
	if p.permissions == nil {
		return nil
	}
	for _, n := range rights.AppendNeeds(nil, to, nil, hdr, nil) {
		met := true
		switch n.Right {
		case rights.Write, rights.Cancel:
			met = p.MayPublish(n.Subject)
		case rights.Read:
			met = p.MaySubscribe(n.Subject)
		case rights.Remove:
			met = p.permissions.MayPublishAll(n.Subject) || p.MayPublish(everyPurge)
		}
		if !met {
			return &n
		}
	}
	return nil
}
