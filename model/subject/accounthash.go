package subject

import (
	"crypto/sha256"
	"strings"
)

// Accounts names the accounts that the functions {{account-hash()}}, {{account-hash-import()}} and {{account-hash-leaf-remote()}} stand for.
// Unlike the functions of a Mapping they do not depend on the message, so they are replaced once, before a subject is used. A function
// whose account is "" is not available.
type Accounts struct{ Own, Import, LeafRemote string }

// Expand replaces the available functions in a subject with the hashes of their accounts.
func (a Accounts) Expand(s string) string { return a.expand(s, "") }

// ExpandDenied expands the patterns of a deny list, which it does not modify. A function that is not available becomes "*": the list then
// denies too much rather than nothing.
func (a Accounts) ExpandDenied(patterns []string) (expanded []string) {
	for _, pattern := range patterns {
		expanded = append(expanded, a.expand(pattern, "*"))
	}
	return expanded
}

// expand puts unavailable in the place of a function without an account, unless it is "".
func (a Accounts) expand(s, unavailable string) string {
	if !strings.Contains(s, "{{") {
		return s
	}

	tokens := strings.Split(s, ".")
	for i, token := range tokens {
		var account string
		switch strings.ToLower(strings.ReplaceAll(token, " ", "")) {
		case "{{account-hash()}}":
			account = a.Own
		case "{{account-hash-import()}}":
			account = a.Import
		case "{{account-hash-leaf-remote()}}":
			account = a.LeafRemote
		default:
			continue
		}
		if account != "" {
			tokens[i] = accountHash(account)
		} else if unavailable != "" {
			tokens[i] = unavailable
		}
	}
	return strings.Join(tokens, ".")
}

// accountHash returns the eight letters and digits that nats-server derives from a name.
func accountHash(name string) string {
	const digits = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
	sum := sha256.Sum256([]byte(name))
	hash := sum[:8]
	for i, b := range hash {
		hash[i] = digits[int(b)%len(digits)]
	}
	return string(hash)
}
