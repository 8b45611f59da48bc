package weirtest

import (
	"bytes"
	"errors"
	"regexp"
	"sync"

	"weir/node/auth"
	"weir/node/config"
	"weir/node/embedded/configfile"
	"weir/node/embedded/translate"
	"weir/node/engine"
	"weir/transport/wire"
)

// Config applies the accounts, logins, permissions, mappings and limits of a server's configuration file, with its includes and environment
// variables. The test's own addresses, network and disks replace those of the file, so its certificates and directories need not exist.
// JetStream is always enabled, and there are no TLS or WebSockets. The leafnodes block applies only beside the option Site. A file with
// operators or an auth callout is refused.
//
// Clients log in as they do in production, as in c.Connect(nats.UserInfo("shop", password)). A user who is known by a certificate there
// gives only its name. A test that fails lists the operations that permissions have refused.
func Config(file string) Option {
	read := sync.OnceValues(func() (*configfile.Portable, error) { return configfile.ReadPortable(file) })
	return func(o *options) { o.config = read }
}

// OnViolation calls f with the server's log line when permissions refuse an operation of a client. Servers do not log every repetition. The
// servers wait for f, so it must not use the cluster. faultgen.Check fails a case at its first violation, unless it is given this option.
// Connections without an error handler then do not print the violations.
func OnViolation(f func(violation string)) Option { return func(o *options) { o.onViolation = f } }

// permissionViolation matches the lines in which servers log what permissions have refused.
var permissionViolation = regexp.MustCompile(`\b(Publish|Subscription|Subscribe|Request|Access) Violation - `)

// denialsMax bounds the missing permissions that a failed test lists. The timeline has the others.
const denialsMax = 20

func (c *Cluster) noteViolation(text string) {
	text = c.secrets.hide(text)
	c.add(&c.timeline, &note{text: text, relevance: likelyCause})
	if len(c.denials.notes) < denialsMax { // only the loop adds to them
		c.noteIn(&c.denials, "%s", text)
	}
	if c.options.onViolation != nil {
		c.options.onViolation(text)
	}
}

// rules are what the servers of a cluster allow their clients.
type rules struct {
	// given is the configuration.
	given config.Config
	// engine has the settings that all servers share.
	engine engine.Config
	// accounts names the accounts that may have streams.
	accounts []string

	// handshakes is a second authenticator for admits, which runs outside the loop. It is nil if everybody gets in.
	mu         sync.Mutex
	handshakes *auth.Authenticator
}

// loadRules returns the rules of a configuration file, or the defaults of a server if read is nil.
func (c *Cluster) loadRules(read func() (*configfile.Portable, error)) (_ *rules, err error) {
	given := config.Default()
	given.JetStream.Limits.MaxConsumers = 0 // a test without a configuration may create any number
	given.Complete()
	linked := c.site > 0 || len(c.options.sites) > 0
	switch {
	case read != nil:
		portable, err := read()
		if err != nil {
			return nil, err
		}
		if given = portable.Config; linked {
			given = portable.Linked()
		}
	case linked:
		c.linkByDefault(&given)
	}
	if linked {
		if err := c.checkLinks(&given.LeafNodes); err != nil {
			return nil, err
		}
	}
	if given.Trust.Enabled() || given.Authorization.Callout != nil {
		return nil, errors.New("the option Config cannot apply operators or auth_callout; list the users in a copy of the file, or use `weir torture --config`")
	}

	users := translate.Users(&given)
	users.LeafNodes = translate.LeafUsers(&given)
	c.secrets.add("", given.Authorization.Token, given.MQTT.Token)
	c.secrets.add(given.MQTT.User, given.MQTT.Password)
	for _, u := range users.Users {
		c.secrets.add(u.Name, u.Password)
	}
	if volume := c.options.volumeBytes; volume > 0 && given.JetStream.MaxFileBytes == config.Dynamic {
		given.JetStream.MaxFileBytes = volume / 4 * 3
	}

	r := &rules{given: given, accounts: []string{auth.GlobalAccount}, engine: engine.Config{
		Accounts: translate.Accounts(&given), SystemAccount: given.SystemAccount, Shared: given.Shared(),
		Limits: translate.ClientLimits(&given), MQTT: translate.MQTT(&given), JetStream: translate.JetStream(&given.JetStream, dataDir),
	}}
	r.engine.JetStream.Scale = c.options.scale
	if linked {
		r.engine.Linked, r.engine.LeafNodes = true, translate.LeafNodes(&given)
	}
	for _, account := range given.Accounts {
		r.accounts = append(r.accounts, account.Name)
	}
	if r.engine.Auth, err = auth.New(users); err == nil && given.HasUsers() {
		r.handshakes, err = auth.New(users)
	}
	return r, err
}

// admits reports whether a server will accept the login in a client's CONNECT line. In virtual time the handshake ends before the server has
// seen that line.
func (r *rules) admits(line []byte) bool {
	var connect wire.Connect
	if r.handshakes == nil || connect.Decode(bytes.TrimSpace(bytes.TrimPrefix(line, []byte("CONNECT")))) != nil {
		return true // the server answers a malformed line itself
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	_, ok := r.handshakes.Authenticate(&connect, &auth.Proof{ConnType: auth.Standard, Nonce: nonce, Address: "127.0.0.1"})
	return ok
}
