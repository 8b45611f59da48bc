package auth

import (
	"errors"
	"fmt"
)

// The WebSocket port also serves MQTT clients and leaf nodes, and browsers connect to it for any page. Neither must get around a login.

// onWebSocketPort returns the policy on the WebSocket port for MQTT clients or leaf nodes. own is their policy on their own port, and
// hasLogin says that it has credentials of their block. verifies says that their own port demands a certificate.
func onWebSocketPort(own, web policy, hasLogin, verifies bool, config *Config) policy {
	mapsUsers := own.maps && own.required
	if hasLogin || mapsUsers {
		own.needsSecret = verifies
		return own
	}
	// An override is the operator's word on who gets in at this port, even if it admits a guest.
	web.needsSecret = verifies && config.WebSockets == nil
	return web
}

// leafWebPolicy returns the rules for leaf nodes on the WebSocket port.
func leafWebPolicy(leaf, web policy, config *Config) policy {
	d := onWebSocketPort(leaf, web, leaf.own != nil, config.VerifyLeafNodes, config)
	if leaf.required {
		return d
	}

	// On a server without users, the leafnodes block names the account, however a leaf node gets in.
	asLeaf := func(user *account) *account {
		if user == nil {
			return nil
		}
		return &account{secret: user.secret, identity: leaf.anonymous.identity}
	}
	d.token, d.only, d.anonymous = asLeaf(d.token), asLeaf(d.only), asLeaf(d.anonymous)
	return d
}

var errNeedsCertificate = errors.New("the mqtt or leafnodes block demands a certificate, and this connection to the WebSocket port has " +
	"neither that nor a password; set verify in the tls of the websocket block, or give that block an authorization")

// checkSecretless returns why a connection may not get in without a password, token or key, or nil if it may.
func (d *policy) checkSecretless(p *Proof) error {
	if p.Stranger != "" {
		return p.Stranger
	}
	if d.needsSecret && p.Certificate == nil {
		return errNeedsCertificate
	}
	return nil
}

// checkGuest is checkSecretless for a connection that names no user either.
func (d *policy) checkGuest(p *Proof) error {
	if p.ForeignPage != "" && p.Certificate == nil {
		return fmt.Errorf("a web page of %q needs a login to use a server on its visitor's own machine; "+
			"if the page is yours, list it in allowed_origins of the websocket block", p.ForeignPage)
	}
	return d.checkSecretless(p)
}
