package config

import (
	"maps"
	"slices"
	"strings"

	"weir/node/auth"
	"weir/node/broker/exports"
)

// domain reads the name of a JetStream domain.
func (v value) domain() (name string) {
	if v.text(&name); strings.ContainsAny(name, " \t\r\n.*>") {
		v.problem("invalid domain name: %q may not contain ., * or >", name)
	}
	return name
}

func (j *JetStream) takeDefaultDomains(v value) {
	pairs, _ := v.entries("a block of accounts and their domains")
	j.DefaultDomains = make(map[string]string, len(pairs))
	for _, pair := range pairs {
		domain := pair.domain()
		if _, err := exports.NewMappings(domainMappings(domain), ""); err != nil {
			pair.problem("domain %q cannot be part of a subject mapping: %v", domain, err)
		}
		j.DefaultDomains[pair.key] = domain
	}
}

func (c *Config) checkDefaultDomains(r *refusals) {
	for _, name := range slices.Sorted(maps.Keys(c.JetStream.DefaultDomains)) {
		at := slices.IndexFunc(c.Accounts, func(a Account) bool { return a.Name == name })
		switch {
		case name == c.SystemAccount:
			r.add("default_js_domain."+name, "default_js_domain: %q is the system account, which has no JetStream", name)
		case c.Trust.Enabled() && !auth.IsAccountKey(name):
			r.add("default_js_domain."+name, "default_js_domain: %q is not the public key of an account", name)
		case !c.Trust.Enabled() && at < 0 && name != GlobalAccount:
			r.add("default_js_domain."+name, "default_js_domain: account %q is not defined", name)
		case at >= 0 && c.Accounts[at].JetStream != nil && c.JetStream.DefaultDomains[name] != "":
			r.add("default_js_domain."+name, "default_js_domain: account %q has JetStream enabled on this server", name)
		}
	}
}

// DefaultDomainMappings returns the mappings that send the JetStream requests of an account to its default domain, if it has one.
func (j *JetStream) DefaultDomainMappings(account string) []exports.Mapping {
	return domainMappings(j.DefaultDomains[account])
}

func domainMappings(domain string) (list []exports.Mapping) {
	if domain == "" {
		return nil
	}
	for _, local := range []string{"$JS.API.>", "$KV.>", "$OBJ.>"} {
		to := "$JS." + domain + ".API." + strings.TrimPrefix(local, "$JS.API.")
		list = append(list, exports.Mapping{Subject: local, Destinations: []exports.Destination{{Subject: to, Weight: 100}}})
	}
	return list
}
