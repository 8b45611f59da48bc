package exports

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/nats-io/jwt/v2"

	"weir/model/subject"
	"weir/node/auth"
	"weir/node/broker/msgtrace"
)

// FromJWT converts the exports, imports and mappings of an account JWT. The imports keep their order, and none is activated.
func FromJWT(a *auth.Account) Account {
	c := a.Claims
	shared, own := Account{Name: c.Subject}, subject.Accounts{Own: c.Subject}
	if t := c.Trace; t != nil && subject.ValidLiteral(string(t.Destination)) {
		shared.Trace = msgtrace.Sampling{Dest: string(t.Destination), Percent: cmp.Or(t.Sampling, 100)}
	}
	for _, e := range c.Exports {
		made := Export{
			Kind: kindOf(e.Type), Subject: own.Expand(string(e.Subject)), TokenPosition: int(e.AccountTokenPosition),
			ThresholdNanos: int64(e.ResponseThreshold), AllowTrace: e.AllowTrace,
		}
		if e.TokenReq {
			made.Accounts = []string{}
		}
		switch e.ResponseType {
		case jwt.ResponseTypeStream:
			made.Responses = Streamed
		case jwt.ResponseTypeChunked:
			made.Responses = Chunked
		}
		if e.Latency != nil {
			made.Latency = &Latency{Subject: string(e.Latency.Results), Percent: int(e.Latency.Sampling)} // 0 is "headers"
		}
		shared.Exports = append(shared.Exports, made)
	}
	for _, i := range c.Imports {
		made := Import{
			Kind: kindOf(i.Type), Account: i.Account, Subject: string(i.Subject), To: string(i.LocalSubject), Share: i.Share,
			AllowTrace: i.AllowTrace,
		}
		switch old := string(i.GetTo()); {
		case made.To != "" || old == "":
		case made.Kind == Stream:
			made.To = old + "." + made.Subject // JWT version 1: To is a prefix
		default:
			made.Subject, made.To = old, made.Subject // JWT version 1: To is the exporter's subject
		}
		both := subject.Accounts{Own: c.Subject, Import: i.Account}
		made.Subject, made.To = both.Expand(made.Subject), both.Expand(made.To)
		shared.Imports = append(shared.Imports, made)
	}
	for _, from := range slices.Sorted(maps.Keys(c.Mappings)) {
		m := Mapping{Subject: own.Expand(string(from))}
		for _, to := range c.Mappings[from] {
			m.Destinations = append(m.Destinations, Destination{Subject: own.Expand(string(to.Subject)), Weight: int(to.GetWeight()), Cluster: to.Cluster})
		}
		shared.Mappings = append(shared.Mappings, m)
	}
	return shared
}

func kindOf(t jwt.ExportType) Kind {
	if t == jwt.Service {
		return Service
	}
	return Stream
}

// activate marks the import with the index at as activated, if its token is valid. from is the exporter, or nil. The error names the key
// that has signed the token, if that key may not.
func (u *update) activate(i *Import, at int, importer, from *auth.Account) error {
	parsed, err := importer.Activation(importer.Claims.Imports[at].Token)
	token := parsed.Claims
	if err != nil || from == nil || !grants(token, i, importer, from, u.wall) {
		return nil // without a token, a public export still permits the import
	}
	if err := from.CheckSigner(token.Issuer, auth.ActivationToken, u.StrictKeys); err != nil {
		return err
	}
	if err := parsed.Verify(from.Claims.ResolveKey); err != nil {
		return fmt.Errorf("key %s has not signed the activation token that names it: %w", token.Issuer, err)
	}
	i.Activated, i.ExpiresAt = true, token.Expires
	return nil
}

// grants reports whether a token is meant for this import, and is neither expired nor revoked at wall, in unix nanoseconds.
func grants(token *jwt.ActivationClaims, i *Import, importer, from *auth.Account, wall int64) bool {
	if token.Subject != importer.Claims.Subject && token.Subject != "public" || kindOf(token.ImportType) != i.Kind {
		return false
	}
	if token.IssuerAccount != "" && token.IssuerAccount != from.Claims.Subject {
		return false
	}
	now := time.Unix(0, wall).Unix()
	if token.Expires != 0 && token.Expires <= now || token.NotBefore > now || !subject.Subset(i.Subject, string(token.ImportSubject)) {
		return false
	}
	for _, e := range from.Claims.Exports {
		exported := subject.Accounts{Own: from.Claims.Subject}.Expand(string(e.Subject))
		if kindOf(e.Type) == i.Kind && subject.Subset(i.Subject, exported) && e.IsClaimRevoked(token) {
			return false
		}
	}
	return true
}
