package config

import (
	"errors"
	"maps"
	"math"
	"slices"
	"strings"

	"weir/model/subject"
	"weir/node/auth"
)

// GlobalAccount is the account of clients that belong to no other.
const GlobalAccount = "$G"

// connectionTypes are the valid values of allowed_connection_types.
var connectionTypes = []string{"STANDARD", "WEBSOCKET", "LEAFNODE", "LEAFNODE_WS", "MQTT", "MQTT_WS", "IN_PROCESS"}

func (c *Config) userOptions() []field {
	return []field{
		{"authorization", func(v value) { c.Authorization.take(v) }},
		{"accounts", func(v value) { c.takeAccounts(v) }},
		{"no_auth_user", func(v value) { v.text(&c.NoAuthUser) }},
		{"mappings maps", func(v value) { c.Mappings = takeMappings(v, GlobalAccount) }},
		{"system_account system", func(v value) {
			if v.text(&c.SystemAccount); c.SystemAccount != "" {
				v.checkAccountName(c.SystemAccount)
			}
		}},
		{"no_system_account no_system no_sys_acc", func(v value) {
			none := false
			v.boolean(&none)
			if none {
				c.SystemAccount = ""
			}
		}},
	}
}

func (a *Authorization) take(v value) {
	a.Given = true
	v.block([]field{
		{"user username", func(v value) { v.text(&a.User) }},
		{"password pass", func(v value) { v.secret(&a.Password) }},
		{"token", func(v value) { v.secret(&a.Token) }},
		{"timeout", func(v value) { v.seconds(&a.TimeoutNanos) }},
		{"users", func(v value) {
			if a.Users = takeUsers(v); a.Users != nil && len(a.Users) == 0 {
				v.problem(noUsers)
			}
		}},
		{"default_permissions default_permission permissions", func(v value) { a.Permissions = takePermissions(v) }},
		{"auth_callout auth_hook", func(v value) { a.Callout = takeCallout(v) }},
		unsupportedUnless("proxy_required", isOff),
	})
	if (a.User != "" || a.Password != "") && a.Token != "" {
		v.problem("Cannot have a user/pass and token")
	}
	if len(a.Users) > 0 && (a.User != "" || a.Token != "") {
		v.problem("Can not have a single user/pass or token and a users array")
	}
	if len(a.Users) > 0 {
		a.Password = "" // it is nobody's: files commonly define a variable PASS here for their users
	}
	for i := range a.Users {
		if a.Users[i].Permissions == nil {
			a.Users[i].Permissions = a.Permissions
		}
	}
}

const noUsers = "the list of users is empty, which would let in everybody; leave it out if that is meant"

func takeUsers(v value) []User {
	list, ok := v.items("a list of users")
	if !ok {
		return nil
	}
	users := make([]User, 0, len(list))
	seen := make(map[string]bool, len(list))
	for _, item := range list {
		var u User
		key := ""
		var empty *value
		before := len(v.d.problems)
		item.block([]field{
			{"user username", func(v value) { v.text(&u.Name) }},
			{"password pass", func(v value) {
				if v.raw == "" {
					empty = &v
					return
				}
				v.credential(&u.Password)
			}},
			{"permission permissions authorization", func(v value) { u.Permissions = takePermissions(v) }},
			{"allowed_connection_types connection_types clients", func(v value) { u.ConnectionTypes = takeTypes(v) }},
			{"nkey", func(v value) { v.text(&key) }},
			unsupportedUnless("proxy_required", isOff),
		})
		switch {
		case len(v.d.problems) > before:
		case key != "" && (u.Name != "" || u.Password != ""):
			item.problem("Nkey users do not take usernames or passwords")
		case key != "" && !auth.IsUserKey(auth.KeyID(key)):
			item.problem("Not a valid public nkey for a user")
		case key != "":
			u.Name, u.Nkey = auth.KeyID(key), true
		}
		switch {
		case len(v.d.problems) > before:
		case u.Name == "":
			item.problem("User entry requires a user")
		case seen[u.Name]:
			item.problem("Duplicate user %q detected", u.Name)
		}
		if empty != nil {
			if v.d.emptyPasswords == nil {
				v.d.emptyPasswords = map[string]value{}
			}
			v.d.emptyPasswords[u.Name] = *empty
		}
		seen[u.Name] = true
		users = append(users, u)
	}
	return users
}

func takeTypes(v value) []string {
	var types []string
	for _, name := range v.texts() {
		upper := strings.ToUpper(name)
		if !slices.Contains(connectionTypes, upper) {
			v.problem("invalid connection type %q", name)
			continue
		}
		types = append(types, upper)
	}
	return types
}

func takePermissions(v value) *Permissions {
	p := &Permissions{}
	v.block([]field{
		{"publish pub import", func(v value) { p.Publish = takeRule(v, false) }},
		{"subscribe sub export", func(v value) { p.Subscribe = takeRule(v, true) }},
		{"allow_responses allow_response publish_allow_responses", func(v value) { p.Responses = takeResponses(v) }},
		{"check_reads", func(v value) { v.boolean(&p.CheckReads) }},
	})
	if p.Responses == nil {
		p.Publish.checkEmptyAllow(v, "published")
	}
	p.Subscribe.checkEmptyAllow(v, "subscribed to")
	_, err := auth.NewPermissions(auth.PermissionsConfig{Subscribe: auth.Rules(p.Subscribe), CheckReads: p.CheckReads})
	if errors.Is(err, auth.ErrCheckReads) { // takePatterns has reported any other error
		v.problem("%v", err)
	}
	if p.Responses != nil && p.Publish.Allow == nil {
		p.Publish.Allow = []string{}
	}
	return p
}

// checkEmptyAllow guards against an empty allow list, which reads as if it permitted nothing but restricts nothing.
func (r *Rule) checkEmptyAllow(v value, action string) {
	switch {
	case r.Allow == nil, len(r.Allow) > 0, slices.Contains(r.Deny, ">"):
	case len(r.Deny) > 0:
		v.advise("the list of what may be %s is empty, which permits everything that is not denied", action)
	default:
		v.problem("the list of what may be %s is empty, which would permit everything; deny \">\" to permit nothing", action)
	}
}

// takeRule reads a pattern or a list of patterns to allow, or a block with allow and deny.
func takeRule(v value, queues bool) (r Rule) {
	if _, block := v.raw.(map[string]any); !block {
		r.Allow = takePatterns(v, queues)
		return r
	}
	v.block([]field{
		{"allow", func(v value) { r.Allow = takePatterns(v, queues) }},
		{"deny", func(v value) { r.Deny = takePatterns(v, queues) }},
	})
	return r
}

// takePatterns reads patterns of subjects; for subscriptions each may be followed by the pattern of a queue name.
func takePatterns(v value, queues bool) []string {
	patterns := v.texts()
	for _, pattern := range patterns {
		parts := strings.Fields(pattern)
		valid := len(parts) == 1 || queues && len(parts) == 2
		for _, part := range parts {
			valid = valid && subject.Valid(part)
		}
		if !valid {
			v.problem("subject %q is not a valid subject", pattern)
		}
	}
	return patterns
}

// The default bounds of reply permissions.
const (
	responsesMax          = 1
	responsesExpiresNanos = int64(120e9)
)

func takeResponses(v value) *Responses {
	r := &Responses{Max: responsesMax, ExpiresNanos: responsesExpiresNanos}
	if on, ok := v.raw.(bool); ok {
		if !on {
			return nil
		}
		return r
	}
	v.block([]field{
		{"max max_msgs max_messages max_responses", func(v value) {
			v.integer(&r.Max, -1, math.MaxInt32)
			if r.Max == 0 {
				r.Max = responsesMax
			}
		}},
		{"expires expiration ttl", func(v value) {
			v.duration(&r.ExpiresNanos)
			if r.ExpiresNanos == 0 {
				r.ExpiresNanos = responsesExpiresNanos
			}
		}},
	})
	return r
}

// takeAccounts reads a list of names, or a block of accounts.
func (c *Config) takeAccounts(v value) {
	defer func() {
		slices.SortFunc(c.Accounts, func(a, b Account) int { return strings.Compare(a.Name, b.Name) })
	}()
	if names, ok := v.raw.([]any); ok {
		for _, name := range names {
			item := v.d.value("accounts", name)
			var a Account
			item.text(&a.Name)
			c.addAccount(item, a)
		}
		return
	}
	pairs, _ := v.entries("a list of names or a block of accounts")
	for _, pair := range pairs {
		if pair.variable {
			continue
		}
		a := Account{Name: pair.key}
		pair.block([]field{
			{"users", func(v value) { a.Users = takeUsers(v) }},
			{"jetstream", func(v value) { a.takeJetStream(v) }},
			{"default_permissions", func(v value) { a.Permissions = takePermissions(v) }},
			{"limits", func(v value) { a.takeLimits(v) }},
			{"exports", func(v value) { a.takeExports(v) }},
			{"imports", func(v value) { a.takeImports(v) }},
			{"mappings maps", func(v value) { a.Mappings = takeMappings(v, a.Name) }},
			{"msg_trace trace_dest", func(v value) { a.Trace = takeTrace(v) }},
			ignored("nkey", "only the accounts of an operator are known by their keys", func(v value) {
				if key, _ := v.raw.(string); !auth.IsAccountKey(key) {
					v.problem("Not a valid public nkey for an account")
				}
			}),
		})
		for i := range a.Users {
			if a.Users[i].Permissions == nil {
				a.Users[i].Permissions = a.Permissions
			}
		}
		c.addAccount(pair, a)
	}
}

func (a *Account) takeLimits(v value) {
	a.Limits = &AccountLimits{MaxConnections: -1, MaxSubscriptions: -1, MaxPayloadBytes: -1, MaxLeafNodes: -1}
	v.block([]field{
		{"max_connections max_conn", func(v value) { v.integer64(&a.Limits.MaxConnections, -1, math.MaxInt32) }},
		{"max_subscriptions max_subs", func(v value) { v.integer64(&a.Limits.MaxSubscriptions, -1, math.MaxInt32) }},
		{"max_payload max_pay", func(v value) { v.integer64(&a.Limits.MaxPayloadBytes, -1, math.MaxInt32) }},
		{"max_leafnodes max_leafs", func(v value) { v.integer64(&a.Limits.MaxLeafNodes, -1, math.MaxInt32) }},
	})
}

// checkAccountName reports whether a name can be a part of subjects, as it is in events, requests on $SYS and account_token_position.
func (v value) checkAccountName(name string) bool {
	if !subject.ValidLiteral(name) {
		v.problem("%q is not a valid account name", name)
		return false
	}
	if strings.Contains(name, ".") {
		v.advise("account %q has a dot in its name: subscriptions to $SYS.ACCOUNT.* miss its events, and $SYS.REQ.ACCOUNT cannot name it", name)
	}
	return true
}

func (c *Config) addAccount(v value, a Account) {
	if a.Name == GlobalAccount {
		v.problem("%q is a Reserved Account", a.Name)
		return
	}
	if !v.checkAccountName(a.Name) {
		return
	}
	if v.d.accounts[a.Name] {
		v.problem("Duplicate Account Entry: %s", a.Name)
		return
	}
	for _, name := range v.d.addAccount(&a) {
		v.problem("Duplicate user %q detected", name)
	}
	c.Accounts = append(c.Accounts, a)
}

// addAccount notes the names of an account and of its users. It returns the users that earlier accounts have too, account by account.
func (d *decoder) addAccount(a *Account) (duplicates []string) {
	if d.accounts == nil {
		d.accounts, d.accountsOfUser = map[string]bool{}, map[string][]int{}
	}
	number := len(d.accounts)
	d.accounts[a.Name] = true

	shared := map[int][]string{}
	for _, u := range a.Users {
		others := d.accountsOfUser[u.Name]
		for _, other := range others {
			if other != number {
				shared[other] = append(shared[other], u.Name)
			}
		}
		if !slices.Contains(others, number) {
			d.accountsOfUser[u.Name] = append(others, number)
		}
	}
	for _, other := range slices.Sorted(maps.Keys(shared)) {
		duplicates = append(duplicates, shared[other]...)
	}
	return duplicates
}
