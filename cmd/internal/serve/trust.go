package serve

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/jwt/v2"

	"weir/cmd/internal/serve/resolver"
	"weir/model/jsapi"
	"weir/node/auth"
	"weir/node/config"
	"weir/node/engine"
)

// operatorFileMax bounds a file with the JWT of an operator.
const operatorFileMax = 1 << 20

// loadTrust loads the operator configuration; nil without operators. The first operator may name the system account. kept are account JWTs
// that no file holds; unusable describes the stored accounts that were skipped.
func loadTrust(c *config.Config, kept []string) (t *auth.TrustConfig, unusable []string, err error) {
	if !c.Trust.Enabled() {
		return nil, nil, nil
	}
	keys := slices.Clone(c.Trust.Keys)
	for i, text := range c.Trust.Operators {
		o, err := operator(text)
		if err != nil {
			return nil, nil, fmt.Errorf("error parsing operator JWT: %w", err)
		}
		if !o.StrictSigningKeyUsage {
			keys = append(keys, o.Subject)
		}
		keys = append(keys, o.SigningKeys...)
		switch {
		case o.SystemAccount == "" || o.SystemAccount == c.SystemAccount:
		case c.SystemAccount != config.DefaultSystemAccount:
			return nil, nil, fmt.Errorf("system_account in config and operator JWT must be identical")
		case i == 0:
			c.SystemAccount = o.SystemAccount
		}
	}
	return loadAccounts(c, keys, kept)
}

// loadAccounts is like loadTrust, given the keys of the operators. It does not read their files.
func loadAccounts(c *config.Config, keys, kept []string) (t *auth.TrustConfig, unusable []string, err error) {
	t = &auth.TrustConfig{Keys: keys, Pinned: c.Trust.Pinned, Sentinel: c.Trust.Sentinel, Zone: zone}
	named := c.SystemAccount == config.DefaultSystemAccount || c.SystemAccount == ""
	stored, left, err := resolver.Read(c.Trust.Dir, t.Keys)
	if err != nil {
		return nil, nil, err
	}
	known := map[string]bool{}
	for _, a := range left {
		known[a.Key] = true // a preloaded JWT may be older and grant rights that were since revoked
		unusable = append(unusable, a.Why)
	}
	if c.Trust.URL != "" && !named && !slices.ContainsFunc(append(stored, kept...), isOf(c.SystemAccount)) {
		text, err := fetchFrom(&c.Trust, c.SystemAccount)
		if err != nil {
			return nil, nil, fmt.Errorf("error resolving system account %s: %w", c.SystemAccount, err)
		}
		stored = append(stored, text)
	}
	for _, text := range slices.Concat(kept, stored, c.Trust.Preload) {
		a, err := auth.DecodeAccount(text)
		if err != nil {
			return nil, nil, err
		}
		if known[a.Claims.Subject] {
			continue // a pushed JWT takes precedence over a preloaded one
		}
		known[a.Claims.Subject] = true
		if !slices.Contains(t.Keys, a.Claims.Issuer) {
			return nil, nil, fmt.Errorf("account %s is not signed by a trusted operator", a.Claims.Subject)
		}
		named = named || a.Claims.Subject == c.SystemAccount
		t.Accounts, t.Texts = append(t.Accounts, a), append(t.Texts, text)
	}
	if !named {
		return nil, nil, fmt.Errorf("error resolving system account %s: it is not among the accounts that the resolver has, nor in resolver_preload", c.SystemAccount)
	}
	return t, unusable, nil
}

// defaultResolver uses the operator's account server if the configuration names no resolver.
func defaultResolver(t *config.Trust) {
	if t.Resolver || len(t.Operators) != 1 {
		return
	}
	// Without a usable operator, the check of the configuration reports the missing resolver.
	if o, err := operator(t.Operators[0]); err == nil && strings.HasPrefix(o.AccountServerURL, "http") {
		t.Resolver, t.URL = true, o.AccountServerURL+"/accounts"
	}
}

// isOf matches the JWT of the given account.
func isOf(account string) func(text string) bool {
	return func(text string) bool {
		a, err := auth.DecodeAccount(text)
		return err == nil && a.Claims.Subject == account
	}
}

// operator reads the JWT of an operator, or a file that holds one.
func operator(text string) (*jwt.OperatorClaims, error) {
	if !strings.HasPrefix(text, "eyJ") {
		info, err := os.Stat(text)
		if err != nil {
			return nil, err
		}
		if info.Size() > operatorFileMax {
			return nil, fmt.Errorf("%s is too large", text)
		}
		content, err := os.ReadFile(text)
		if err != nil {
			return nil, err
		}
		if text, err = jwt.ParseDecoratedJWT(content); err != nil {
			return nil, err
		}
	}
	claims, err := jwt.DecodeOperatorClaims(strings.TrimSpace(text))
	if err != nil {
		return nil, err
	}
	results := jwt.CreateValidationResults()
	claims.Validate(results)
	for _, issue := range results.Issues {
		if issue.Blocking || issue.TimeCheck {
			return nil, fmt.Errorf("operator %s: %s", claims.Subject, issue.Description)
		}
	}
	return claims, checkVersion(claims)
}

// checkVersion returns an error if an operator requires a newer server.
func checkVersion(o *jwt.OperatorClaims) error {
	var wanted, own [3]int
	var err error
	if wanted[0], wanted[1], wanted[2], err = jwt.ParseServerVersion(o.AssertServerVersion); err != nil {
		return fmt.Errorf("operator %s expects version %s: %w", o.Subject, o.AssertServerVersion, err)
	}
	if own[0], own[1], own[2], err = jwt.ParseServerVersion(jsapi.Version); err != nil {
		return err
	}
	if slices.Compare(wanted[:], own[:]) > 0 {
		return fmt.Errorf("operator %s expects version %s of the server, which is compatible with %s", o.Subject, o.AssertServerVersion, jsapi.Version)
	}
	return nil
}

// zone finds a time zone; "" is that of the machine.
func zone(name string) (*time.Location, error) {
	if name == "" {
		return time.Local, nil
	}
	return time.LoadLocation(name)
}

// trustedAccounts are the accounts of operators, and what each may store.
func trustedAccounts(t *auth.TrustConfig) []engine.Account {
	var all []engine.Account
	for _, a := range t.Accounts {
		made := engine.Account{Name: a.Claims.Subject}
		if l := &a.Claims.Limits; l.IsJSEnabled() {
			storage := accountLimits(&l.JetStreamLimits)
			for name, tier := range l.JetStreamTieredLimits {
				if storage.Tiers == nil {
					storage = jsapi.AccountLimits{Tiers: map[string]jsapi.AccountLimits{}}
				}
				storage.Tiers[name] = accountLimits(&tier)
			}
			made.JetStream = &storage
		}
		all = append(all, made)
	}
	return all
}

func accountLimits(l *jwt.JetStreamLimits) jsapi.AccountLimits {
	return jsapi.AccountLimits{
		MaxMemory: l.MemoryStorage, MaxStore: l.DiskStorage, MaxStreams: int(l.Streams), MaxConsumers: int(l.Consumer),
		MaxAckPending: int(unlimited(l.MaxAckPending)), MaxBytesRequired: l.MaxBytesRequired,
		MemoryMaxStreamBytes: unlimited(l.MemoryMaxStreamBytes), StoreMaxStreamBytes: unlimited(l.DiskMaxStreamBytes),
	}
}

// unlimited converts a limit for which 0 means unlimited.
func unlimited(n int64) int64 {
	if n == 0 {
		return -1
	}
	return n
}
