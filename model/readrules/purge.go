package readrules

import (
	"weir/model/header"
	"weir/model/unicode15"
)

// A checked user may purge only what it may also publish to, and only the user's own server knows the rules for publishing. So that server
// adds a grant for the filter to the request, and the leader purges no other filter.
//
// The grant is a second field with the name Field. A new name would not be safe during an upgrade: release 0.7.0 removes all fields of this
// name from a checked user's request, but would pass on a forged field of any other. As a leader, that release refuses every such purge.

// GrantPurge returns a copy of a header that has the user's rules, with the statement that the user may publish to all of a filter.
func GrantPurge(hdr []byte, filter string) []byte {
	return header.Append(hdr, Field, purgeGrant(filter))
}

// GrantsPurge reports whether a header has the grant for exactly this filter.
func GrantsPurge(hdr []byte, filter string) bool {
	grant := purgeGrant(filter)
	for name, value := range header.Fields(hdr) {
		if string(name) == Field && string(value) == grant {
			return true
		}
	}
	return false
}

// purgeGrant quotes the filter, which comes from the client and must not end the line.
func purgeGrant(filter string) string { return "purge " + unicode15.Quote(filter) }
