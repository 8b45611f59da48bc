package monitor

import (
	"cmp"
	"slices"
	"time"

	"github.com/nats-io/jwt/v2"

	"weir/node/auth"
	"weir/node/exports"
)

// accountSharing is the part of an account's details about its exports, imports and mappings.
type accountSharing struct {
	Mappings map[string][]jwt.WeightedMapping `json:"mappings,omitempty"`
	Exports  []exportDetail                   `json:"exports,omitempty"`
	Imports  []importDetail                   `json:"imports,omitempty"`
}

type exportDetail struct {
	jwt.Export
	Approved []string `json:"approved_accounts,omitempty"`
}

type importDetail struct {
	jwt.Import
	// Invalid is always false: imports that are not authorized are logged and dropped.
	Invalid bool `json:"invalid"`
	Share   bool `json:"share"`
	// Tracking is always false: it describes a single response.
	Tracking bool                `json:"tracking"`
	Latency  *jwt.ServiceLatency `json:"latency,omitempty"`
}

var (
	exportTypes   = [...]jwt.ExportType{exports.Stream: jwt.Stream, exports.Service: jwt.Service}
	responseTypes = [...]jwt.ResponseType{exports.Single: "Singleton", exports.Streamed: "Streamed", exports.Chunked: "Chunked"}
)

func describeSharing(all []exports.Account, name string) (d accountSharing) {
	a := exports.Find(all, name)
	if a == nil {
		return d
	}
	d.Mappings = map[string][]jwt.WeightedMapping{}
	for _, m := range a.Mappings {
		for _, to := range m.Destinations {
			shown := jwt.WeightedMapping{Subject: jwt.Subject(to.Subject), Weight: uint8(to.Weight), Cluster: to.Cluster}
			d.Mappings[m.Subject] = append(d.Mappings[m.Subject], shown)
		}
	}
	for _, e := range a.Exports {
		shown := jwt.Export{
			Subject: jwt.Subject(e.Subject), Type: exportTypes[e.Kind], TokenReq: e.Accounts != nil && len(e.Accounts) == 0,
			Latency: describeLatency(&e),
		}
		if e.Kind == exports.Service {
			shown.ResponseType = responseTypes[e.Responses]
		}
		d.Exports = append(d.Exports, exportDetail{shown, e.Accounts})
	}
	slices.SortStableFunc(d.Exports, func(a, b exportDetail) int { return cmp.Compare(b.Type, a.Type) }) // services first
	for _, i := range a.Imports {
		shown := importDetail{Share: i.Share, Import: jwt.Import{
			Subject: jwt.Subject(i.Subject), Account: i.Account, Type: exportTypes[i.Kind], LocalSubject: jwt.RenamingSubject(i.Local()),
		}}
		if exporter := exports.Find(all, i.Account); exporter != nil {
			shown.Latency = describeLatency(exporter.Offers(&i, name))
		}
		d.Imports = append(d.Imports, shown)
	}
	return d
}

func describeLatency(e *exports.Export) *jwt.ServiceLatency {
	if e == nil || e.Latency == nil {
		return nil
	}
	return &jwt.ServiceLatency{Sampling: jwt.SamplingRate(e.Latency.Percent), Results: jwt.Subject(e.Latency.Subject)}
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
