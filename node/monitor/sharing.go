package monitor

import (
	"slices"
	"time"

	"github.com/nats-io/jwt/v2"

	"weir/node/auth"
)

// Sharing is the part of an account's details about its exports, imports and mappings.
type Sharing struct {
	Mappings map[string][]jwt.WeightedMapping `json:"mappings,omitempty"`
	Exports  []Export                         `json:"exports,omitempty"`
	Imports  []Import                         `json:"imports,omitempty"`
}

// Export describes an export.
type Export struct {
	jwt.Export
	Approved []string `json:"approved_accounts,omitempty"`
}

// Import describes an import.
type Import struct {
	jwt.Import
	// Invalid is always false: imports that are not authorized are logged and dropped.
	Invalid bool `json:"invalid"`
	Share   bool `json:"share"`
	// Tracking is always false: it describes a single response.
	Tracking bool                `json:"tracking"`
	Latency  *jwt.ServiceLatency `json:"latency,omitempty"`
}

// accountClaims is the part of an account's details that comes from its JWT.
type accountClaims struct {
	JWT     string               `json:"jwt,omitempty"`
	Issuer  string               `json:"issuer_key,omitempty"`
	Tags    []string             `json:"tags,omitempty"`
	Claims  *jwt.AccountClaims   `json:"decoded_jwt,omitempty"`
	Revoked map[string]time.Time `json:"revoked_user,omitempty"`
}

// revokedAtMax is the last second that JSON can express as a time.
const revokedAtMax = 253402300799

func describeClaims(trust *auth.TrustConfig, name string) accountClaims {
	if trust == nil {
		return accountClaims{}
	}
	at := slices.IndexFunc(trust.Accounts, func(a *auth.Account) bool { return a.Claims.Subject == name })
	if at < 0 {
		return accountClaims{}
	}
	c := trust.Accounts[at].Claims
	d := accountClaims{JWT: trust.Texts[at], Issuer: c.Issuer, Tags: c.Tags, Claims: c, Revoked: map[string]time.Time{}}
	for user, seconds := range c.Revocations { // order-free: a map
		d.Revoked[user] = time.Unix(min(max(seconds, 0), revokedAtMax), 0).UTC()
	}
	return d
}
