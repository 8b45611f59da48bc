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
	// To repeats the local subject of a service, for older tools.
	To string `json:"to,omitempty"`
	// Invalid is always false: imports that are not authorized are logged and dropped.
	Invalid bool `json:"invalid"`
	Share   bool `json:"share"`
	// Tracking is always false: it describes a single response.
	Tracking bool                `json:"tracking"`
	Latency  *jwt.ServiceLatency `json:"latency,omitempty"`
}

// systemImports describes the services that the server itself provides in an account. Tools know them from nats-server as imports from the
// system account.
func systemImports(account, system string, jetStream bool) (list []Import) {
	if account == system {
		return nil
	}
	add := func(local, remote string, share bool) {
		list = append(list, Import{Share: share, To: local, Import: jwt.Import{
			Type: jwt.Service, Account: system, Subject: jwt.Subject(remote), LocalSubject: jwt.RenamingSubject(local),
		}})
	}
	if jetStream {
		add("$JS.API.>", "$JS.API.>", true)
	}
	add("$SYS.REQ.ACCOUNT.PING.CONNZ", "$SYS.REQ.ACCOUNT."+account+".CONNZ", false)
	add("$SYS.REQ.ACCOUNT.PING.STATZ", "$SYS.REQ.ACCOUNT."+account+".STATZ", false)
	add("$SYS.REQ.SERVER.PING.CONNZ", "$SYS.REQ.ACCOUNT."+account+".CONNZ", false)
	add("$SYS.REQ.USER.INFO", "$SYS.REQ.USER."+account+".INFO", true)
	return list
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
