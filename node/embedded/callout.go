package embedded

import (
	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"weir/model/jsapi"
	"weir/node/auth"
	"weir/node/auth/callout"
	"weir/node/auth/keypair"
	"weir/node/config"
	"weir/node/embedded/translate"
)

// calloutConfig returns the auth callout settings, or nil if there is no callout.
func calloutConfig(c *config.Config) *auth.Callout {
	o := c.Authorization.Callout
	if o == nil {
		return nil
	}
	made := &auth.Callout{
		Account: o.Account, Issuer: o.Issuer, Key: o.Key, Users: o.Users, Delegated: o.Allowed,
		Accounts: map[string]*auth.Limits{config.GlobalAccount: nil},
	}
	if c.SystemAccount != "" {
		made.Accounts[c.SystemAccount] = nil // it exists even if it is not configured
	}
	for _, a := range c.Accounts {
		made.Accounts[a.Name] = translate.MemberLimits(a.Limits)
	}
	return made
}

// calloutServer describes this server to auth callout services.
func (p *process) calloutServer() *callout.Server {
	curve, err := keypair.Generate(nkeys.PrefixByteCurve)
	if err != nil {
		panic("no random numbers: " + err.Error())
	}
	name := p.ServerName
	if name == "" {
		name = p.self.id
	}
	id := jwt.ServerID{Name: name, Host: p.Host, ID: p.self.id, Version: jsapi.Version, Tags: p.ServerTags, Cluster: p.Cluster.Name}
	if p.Cluster.Port != 0 {
		id.Cluster = clusterName(&p.Config)
	}
	return &callout.Server{ID: id, Key: p.self.key, Curve: curve}
}
