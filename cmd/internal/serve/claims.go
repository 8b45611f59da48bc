package serve

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"weir/cmd/internal/serve/resolver"
	"weir/node/auth"
	"weir/node/broker/exports"
	"weir/node/config"
	"weir/node/engine"
	"weir/node/event"
)

// A full resolver stores account JWTs in a directory, one file each. Operator tools push them with requests in the system account, and they
// take effect immediately.

// sharedByOperators computes what operator-signed accounts share. Imports that their exporter does not permit are dropped and reported.
func sharedByOperators(t *auth.TrustConfig) (shared []exports.Account, refused []string) {
	byKey := make(map[string]*auth.Account, len(t.Accounts))
	for _, a := range t.Accounts {
		byKey[a.Claims.Subject] = a
	}
	for _, a := range t.Accounts {
		shared = append(shared, exports.FromJWT(a, byKey, time.Now().UnixNano()))
	}
	for {
		problems := exports.Check(shared)
		if len(problems) == 0 {
			return shared, refused
		}
		for _, p := range slices.Backward(problems) {
			refused = append(refused, fmt.Sprintf("account %s: %v", p.Account, p.Err))
			a := &shared[slices.IndexFunc(shared, func(a exports.Account) bool { return a.Name == p.Account })]
			switch {
			case p.Import >= 0:
				a.Imports = slices.Delete(a.Imports, p.Import, p.Import+1)
			case p.Export >= 0:
				a.Exports = slices.Delete(a.Exports, p.Export, p.Export+1)
			default:
				a.Mappings = slices.Delete(a.Mappings, p.Mapping, p.Mapping+1)
			}
		}
	}
}

// share computes s.shared from the configuration or the account JWTs, and returns the imports that it had to drop.
func (s *settings) share() (refused []string) {
	if s.trust == nil {
		s.shared = s.Config.Shared()
	} else {
		s.shared, refused = sharedByOperators(s.trust)
	}
	for i := range s.shared {
		s.addDefaultDomain(&s.shared[i])
	}
	return refused
}

// addDefaultDomain adds the mappings of default_js_domain, unless the account has JetStream here or maps those subjects itself.
func (s *settings) addDefaultDomain(a *exports.Account) {
	mappings := s.JetStream.DefaultDomainMappings(a.Name)
	storesHere := func(o engine.Account) bool { return o.Name == a.Name && o.JetStream != nil }
	if len(mappings) == 0 || s.JetStream.Enabled && slices.ContainsFunc(accounts(s), storesHere) {
		return
	}
	for _, m := range mappings {
		if !slices.ContainsFunc(a.Mappings, func(o exports.Mapping) bool { return o.Subject == m.Subject }) {
			a.Mappings = append(slices.Clip(a.Mappings), m)
		}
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
		for _, a := range p.current.Load().trust.Accounts {
			keys = append(keys, a.Claims.Subject)
		}
		value = keys
	case "UPDATE":
		account, err = p.pushAccount(tokens, strings.TrimSpace(string(r.Body)))
		value = claimsStatus{Account: account, Code: 200, Message: "jwt updated"}
	case "MERGE":
		err = p.merge([]string{string(r.Body)})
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
	trust := p.current.Load().trust
	if sum := accountsSum(trust); what == "PACK" && bytes.Equal(body, sum[:]) {
		return []string{""}
	}
	for i, text := range trust.Texts {
		switch account := trust.Accounts[i].Claims.Subject; {
		case what == "PACK":
			texts = append(texts, account+"|"+text)
		case account == tokens[3]:
			return []string{text}
		}
	}
	return append(texts, "")
}

var errNotTrusted = errors.New("jwt update resulted in error - it is not signed by a trusted operator")

// pushAccount stores and activates the JWT of an account.
func (p *process) pushAccount(tokens []string, text string) (account string, err error) {
	a, err := auth.DecodeAccount(text)
	if err != nil {
		return "n/a", fmt.Errorf("jwt update resulted in error - %w", err)
	}
	account = a.Claims.Subject
	trust := p.current.Load().trust
	switch {
	case !slices.Contains(trust.Keys, a.Claims.Issuer):
		return account, errNotTrusted
	case slices.Contains(tokens, "ACCOUNT") && tokens[len(tokens)-3] != account:
		return account, errors.New("jwt update resulted in error - subject does not match jwt content")
	}
	r := &p.current.Load().Trust
	if r.Limit > 0 && len(trust.Accounts) >= r.Limit && !slices.ContainsFunc(trust.Accounts, func(o *auth.Account) bool { return o.Claims.Subject == account }) {
		return account, fmt.Errorf("jwt update resulted in error - the resolver has its limit of %d accounts", r.Limit)
	}
	if r.Dir != "" && resolver.Holds(r.Dir, account, text) {
		return account, nil
	}
	if err := p.keep(account, text); err != nil {
		return account, fmt.Errorf("jwt update resulted in error - %w", err)
	}
	return account, p.retrust()
}

// deleteAccounts removes the accounts that an operator names in a request that it has signed.
func (p *process) deleteAccounts(text string) (message string, err error) {
	now := p.current.Load()
	request, err := jwt.DecodeGeneric(text)
	if err != nil {
		return "", fmt.Errorf("delete accounts request failed - %w", err)
	}
	refused := func(why string) (string, error) {
		return "", fmt.Errorf("delete accounts request by %s failed - %s", request.Subject, why)
	}
	list, ok := request.Data["accounts"].([]any)
	switch {
	case !now.Trust.AllowDelete:
		return refused("delete must be enabled in server config")
	case request.Subject != request.Issuer:
		return refused("not self signed")
	case !slices.Contains(now.trust.Keys, request.Issuer):
		return refused("not trusted")
	case !ok:
		return refused("malformed request")
	}
	for _, entry := range list {
		key, ok := entry.(string)
		if !ok || !nkeys.IsValidPublicAccountKey(key) {
			return refused("malformed request")
		}
		if key == now.SystemAccount {
			return refused("not allowed to delete system account")
		}
	}
	for _, entry := range list {
		err := resolver.Delete(now.Trust.Dir, entry.(string))
		if err == nil && now.Trust.HardDelete {
			err = resolver.Purge(now.Trust.Dir, entry.(string))
		}
		if err != nil {
			return refused(err.Error())
		}
	}
	return fmt.Sprintf("deleted %d accounts", len(list)), p.retrust()
}

// retrust activates the currently stored accounts. The caller holds reloading.
func (p *process) retrust() error {
	next := *p.current.Load()
	trust, unusable, err := loadAccounts(&next.Config, next.trust.Keys, next.kept)
	if err != nil {
		return err
	}
	for _, line := range unusable {
		p.log.Warn(line)
	}
	next.trust = trust
	refused := next.share()
	change, err := p.change(&next, true)
	if err != nil {
		return err
	}
	for _, r := range next.LeafNodes.Remotes {
		if !trust.Has(r.Account) {
			change.Unlink = append(change.Unlink, r.Account)
		}
	}
	if len(refused) > 0 {
		p.log.Warn("Resolver: left out: " + strings.Join(refused, "; "))
	}
	p.current.Store(&next)
	p.host.Reload(change)
	return nil
}

// keep keeps the JWT of an account, in a file if there is a directory. reloading is held.
func (p *process) keep(account, text string) error {
	now := p.current.Load()
	if now.Trust.Dir != "" {
		return resolver.Store(now.Trust.Dir, account, text)
	}
	next := *now
	next.kept = append(slices.DeleteFunc(slices.Clone(now.kept), isOf(account)), text)
	p.current.Store(&next)
	return nil
}

// resolves reports whether accounts can be added at run time.
func resolves(c *config.Config) bool { return c.Trust.Dir != "" || c.Trust.URL != "" }

// findsOnly reports whether the server has only the accounts whose users connect to it.
func findsOnly(c *config.Config) bool { return c.Trust.Cache || c.Trust.URL != "" }
