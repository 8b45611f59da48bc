package embedded

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"weir/node/auth"
	"weir/node/broker/exports"
	"weir/node/config"
	"weir/node/embedded/internal/resolver"
	"weir/node/embedded/translate"
	"weir/node/engine"
	"weir/node/event"
	"weir/node/host"
)

// Operator tools push account JWTs with requests in the system account, and they take effect immediately.

// share computes s.sharing from the account JWTs, if any, and returns what it had to leave out.
func (s *settings) share() (refused []string) {
	if s.trust != nil {
		empty := exports.Graph{SystemAccount: s.SystemAccount, StrictKeys: s.trust.StrictKeys}
		s.sharing, _, refused = empty.Update(s.listedTrust().Accounts, nil, time.Now().UnixNano())
	}
	return refused
}

// shared returns the exports, imports and mappings in effect.
func (s *settings) shared() []exports.Account {
	all := s.sharing.All()
	if s.trust == nil {
		all = s.Config.Shared()
	}
	for i := range all {
		s.addDefaultDomain(&all[i])
	}
	return all
}

// mayStore reports whether an account is granted JetStream.
func (s *settings) mayStore(account string) bool {
	if a := s.accounts.Get(account); a != nil {
		return a.Claims.Limits.IsJSEnabled()
	}
	return slices.ContainsFunc(accounts(s), func(a engine.Account) bool { return a.Name == account && a.JetStream != nil })
}

// addDefaultDomain adds the mappings of default_js_domain, unless the account has JetStream here or maps those subjects itself.
func (s *settings) addDefaultDomain(a *exports.Account) {
	if s.JetStream.DefaultDomains[a.Name] != "" && !(s.JetStream.Enabled && s.mayStore(a.Name)) {
		translate.AddDefaultDomain(&s.JetStream, a)
	}
}

// claimsStatus is the outcome of a request about accounts.
type claimsStatus struct {
	Account     string `json:"account,omitempty"`
	Code        int    `json:"code"`
	Message     string `json:"message,omitempty"`
	Description string `json:"description,omitempty"`
}

// answerClaims carries out a request about accounts or about the process, and publishes the answer.
func (p *process) answerClaims(r event.Claims) {
	switch r.Subject[strings.LastIndexByte(r.Subject, '.')+1:] {
	case "RELOAD":
		p.answerReload(r.Reply)
		return
	case "CONSOLE":
		p.monitor.answerConsole(r)
		return
	case "PROFILEZ", "EXPVARZ":
		p.answerDiagnosis(&r)
		return
	}
	p.reloading.Lock()
	defer p.reloading.Unlock()
	tokens := strings.Split(r.Subject, ".")
	what := tokens[len(tokens)-1]
	if what == "LOOKUP" || what == "PACK" {
		for _, text := range p.lookUp(what, tokens, r.Body) {
			p.host.Answer(r.Reply, []byte(text))
		}
		return
	}
	account, message, err := "", "", error(nil)
	name, value := "data", any(nil)
	switch what {
	case "LIST":
		keys := []string{}
		for _, a := range p.current.Load().listedTrust().Accounts {
			keys = append(keys, a.Claims.Subject)
		}
		value = keys
	case "UPDATE":
		account, message, err = p.pushAccount(tokens, strings.TrimSpace(string(r.Body)))
		value = claimsStatus{Account: account, Code: 200, Message: message}
	case "DELETIONS":
		p.answerDeletions(&r)
		return
	case "MERGE":
		err = p.merge([]string{string(r.Body)}, false)
	case "DELETE":
		message, err = p.deleteAccounts(strings.TrimSpace(string(r.Body)))
		value = claimsStatus{Code: 200, Message: message}
	default:
		return
	}
	if err != nil {
		p.log.Error("Resolver: " + err.Error())
		name, value = "error", claimsStatus{Account: account, Code: 500, Description: err.Error()}
	}
	if r.Reply == "" {
		return
	}
	body, err := json.Marshal(value)
	if err != nil {
		p.log.Error("Resolver: " + err.Error())
		return
	}
	p.host.AnswerSigned(r.Reply, name, body)
}

// answerReload reads the configuration again because a client of the system account asks for it.
func (p *process) answerReload(reply string) {
	name, body := "data", []byte("null")
	if err := p.reload(); err != nil {
		p.log.Error("Failed to reload server configuration: " + err.Error())
		name = "error"
		body, _ = json.Marshal(claimsStatus{Code: 500, Description: err.Error()}) // plain fields
	}
	if reply != "" {
		p.host.AnswerSigned(reply, name, body)
	}
}

// lookUp returns the JWT of one account, or all JWTs, each prefixed with its key and with an empty string as terminator. If the body shows
// that the requester has the same accounts, it returns only the terminator.
func (p *process) lookUp(what string, tokens []string, body []byte) (texts []string) {
	now := p.current.Load()
	if what == "LOOKUP" {
		if a := now.accounts.Get(tokens[3]); a != nil {
			return []string{a.Text()}
		}
		if tokens[3] == now.SystemAccount && now.doubtsFirstPush() && len(p.host.UnreachedRoutes()) > 0 {
			return nil // the requester may have no route to the server that is missing here, and would conclude that nobody has the JWT
		}
		return []string{""}
	}
	if sum := accountsSum(now.listedTrust()); !bytes.Equal(body, sum[:]) {
		for _, a := range now.accounts.All() {
			texts = append(texts, a.Claims.Subject+"|"+a.Text())
		}
	}
	return append(texts, "")
}

// notTrusted is the refusal of an account whose issuer may not sign accounts.
func notTrusted(a *auth.Account) error {
	return fmt.Errorf("jwt update resulted in error - it is not signed by a trusted operator, but by key %s", a.Claims.Issuer)
}

// pushAccount stores and activates the JWT of an account.
func (p *process) pushAccount(tokens []string, text string) (account, message string, err error) {
	now := p.current.Load()
	a, err := auth.DecodeAccount(text, now.trust.PublicKeys...)
	if err != nil {
		return "n/a", "", fmt.Errorf("jwt update resulted in error - %w", err)
	}
	account = a.Claims.Subject
	t, known := &now.Trust, now.accounts.Get(account)
	switch {
	case !a.SignedBy(now.trust.Keys):
		return account, "", notTrusted(a)
	case slices.Contains(tokens, "ACCOUNT") && tokens[len(tokens)-3] != account:
		return account, "", errors.New("jwt update resulted in error - subject does not match jwt content")
	case known == nil && !resolves(&now.Config):
		return account, "jwt update skipped", nil
	case known == nil && t.Limit > 0 && now.accounts.Len() >= t.Limit && account != now.SystemAccount:
		return account, "", fmt.Errorf("jwt update resulted in error - the resolver has its limit of %d accounts", t.Limit)
	case known != nil && known.Claims.IssuedAt > a.Claims.IssuedAt && known.SignedBy(now.trust.Keys):
		// An old JWT is no secret, and may grant what has been revoked since.
		return account, "", errors.New("jwt update resulted in error - jwt is older than the stored jwt, it must be re-issued")
	case known != nil && known.Text() == text && (t.Dir == "" || resolver.Holds(t.Dir, account, text)):
		return now.concludePush(a)
	}
	if err := now.checkRevival(a); err != nil {
		return account, "", fmt.Errorf("jwt update resulted in error - %w", err)
	}
	// The other resolvers only hear of what has been accepted elsewhere, and must not miss the revocations in it.
	if err := checkMappings(a); err != nil && t.Dir != "" && t.URL == "" {
		return account, "", fmt.Errorf("jwt validation failed - %w", err)
	}
	if err := p.updateAccounts(resolver.Accounts{account: a}, nil); err != nil {
		return account, "", fmt.Errorf("jwt update resulted in error - %w", err)
	}
	return now.concludePush(a)
}

// concludePush undoes the deletions of a pushed JWT that is stored, and returns the results of pushAccount.
func (s *settings) concludePush(a *auth.Account) (account, message string, err error) {
	s.deletions.Undo(a)
	if err := s.deletions.Save(); err != nil {
		return a.Claims.Subject, "", fmt.Errorf("jwt update resulted in error - %w", err)
	}
	return a.Claims.Subject, "jwt updated", nil
}

// checkMappings returns an error if an account has a subject mapping that cannot be applied.
func checkMappings(a *auth.Account) error {
	_, err := exports.NewMappings(exports.FromJWT(a).Mappings, "")
	return err
}

// updateAccounts stores and activates accounts, and deletes others. What could be stored takes effect even after an error. The caller holds
// reloading.
func (p *process) updateAccounts(changed resolver.Accounts, deleted []string) error {
	next := *p.current.Load()
	stored, gone, err := next.storeAccounts(changed, deleted)
	p.activate(&next, stored, gone)
	return err
}

// activate puts settings into effect that differ from the current ones in the given accounts. The caller holds reloading.
func (p *process) activate(next *settings, signed []*auth.Account, deleted []string) {
	sharing, shared, refused := next.sharing.Update(signed, deleted, time.Now().UnixNano())
	next.sharing = sharing
	for i := range shared {
		if next.accounts.Get(shared[i].Name) != nil {
			next.addDefaultDomain(&shared[i])
		}
	}
	if len(refused) > 0 {
		p.log.Warn("Resolver: left out: " + strings.Join(refused, "; "))
	}

	p.current.Store(next)
	p.host.UpdateAccounts(host.AccountsChange{
		Signed: signed, Accounts: trustedAccounts(signed...), Shared: shared, LeafNodes: next.linkedLeafNodes(),
		Deleted: deleted, Removed: slices.DeleteFunc(slices.Clone(deleted), next.hasRemote),
	})
}

// storeAccounts changes the accounts of s, and their files if there is a directory. It stops at the first error, and returns the accounts
// that s has gained and lost until then.
func (s *settings) storeAccounts(changed resolver.Accounts, deleted []string) (stored []*auth.Account, gone []string, err error) {
	t := &s.Trust
	for key, a := range changed {
		if t.Dir == "" {
			s.learned = s.learned.With(key, a)
		} else if err := resolver.Store(t.Dir, key, a.Text()); err != nil {
			return stored, nil, err
		}
		s.setAccounts(s.accounts.With(key, a))
		stored = append(stored, a)
	}

	for _, key := range deleted {
		if s.accounts.Get(key) != nil {
			s.setAccounts(s.accounts.Without(key))
			s.learned = s.learned.Without(key)
			gone = append(gone, key)
		}
		if t.Dir == "" {
			continue
		}
		err := resolver.Delete(t.Dir, key)
		if err == nil && (t.HardDelete || findsOnly(&s.Config)) { // a copy leaves it to the source whether the account comes back
			err = resolver.Purge(t.Dir, key)
		}
		if err != nil {
			return stored, gone, err
		}
	}
	return stored, gone, nil
}

// resolves reports whether accounts can be added at run time.
func resolves(c *config.Config) bool { return c.Trust.Dir != "" || c.Trust.URL != "" }

// findsOnly reports whether the server has only the accounts whose users connect to it.
func findsOnly(c *config.Config) bool { return c.Trust.Cache || c.Trust.URL != "" }
