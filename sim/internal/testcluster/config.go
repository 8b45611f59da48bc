package testcluster

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"

	"weir/node/auth"
	"weir/node/config"
	"weir/node/embedded/configfile"
	"weir/node/embedded/translate"
	"weir/node/engine"
	"weir/sim/internal/machines"
	"weir/transport/tcp"
	"weir/transport/wire"
)

// Config implements weirtest.Config.
func Config(file string) Option {
	f := &configFile{name: file}
	return func(o *Options) { o.config = f }
}

// configFile reads a file once for each environment, because a property starts hundreds of clusters from it. It is safe for concurrent use.
type configFile struct {
	name    string
	results sync.Map // of func() (*configfile.Portable, error), by the environment
}

func (f *configFile) read(env []string) (*configfile.Portable, error) {
	read := sync.OnceValues(func() (*configfile.Portable, error) { return configfile.ReadPortable(f.name, env...) })
	first, _ := f.results.LoadOrStore(strings.Join(env, "\x00"), read)
	return first.(func() (*configfile.Portable, error))()
}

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
	if c.options.OnViolation != nil {
		c.options.OnViolation(text)
	}
}

// rules are what the servers of a cluster allow their clients.
type rules struct {
	// file and settings are what the rules were made from. file is nil without Config.
	file     *configFile
	settings machines.Settings
	// given is the configuration.
	given config.Config
	// engine has the settings that all servers share.
	engine engine.Config
	// accounts names the accounts that may have streams.
	accounts []string
	// mapsCertificates is set if leaf nodes log in by their certificates in production.
	mapsCertificates bool
	// webSockets configures the HTTP upgrade. It is nil without Options.Processes.
	webSockets *tcp.WebSockets

	// handshakes is a second authenticator for admits, which runs outside the loop. It is nil if everybody gets in.
	mu         sync.Mutex
	handshakes *auth.Authenticator
}

// loadRules returns the rules of a configuration file, or the defaults of a server if file is nil.
func (c *Cluster) loadRules(file *configFile, settings machines.Settings) (_ *rules, err error) {
	given := config.Default()
	given.JetStream.Limits.MaxConsumers = 0 // a test without a configuration may create any number
	given.Complete()
	linked, mapsCertificates := c.site > 0 || len(c.options.sites) > 0, false
	var web config.WebSocket
	switch {
	case file != nil:
		portable, err := file.read(c.options.Env)
		if err != nil {
			return nil, err
		}
		if c.options.Processes {
			whole := portable.Whole()
			if err := checkForProcesses(&whole); err != nil {
				return nil, fmt.Errorf("%s: %w", file.name, err)
			}
			web = whole.WebSocket
		}
		if given = portable.Config; linked {
			given = portable.Linked()
			mapsCertificates = portable.MapsLeafCertificates()
		}
	case linked:
		c.linkByDefault(&given)
	}
	if given.Trust.Enabled() || given.Authorization.Callout != nil {
		return nil, errors.New("the option Config cannot apply operators or auth_callout; list the users in a copy of the file, or use `weir torture --config`")
	}

	if linked {
		if err := c.checkLinks(&given); err != nil {
			return nil, err
		}
	}

	if settings.Unnamed && c.options.Servers > 1 {
		return nil, errors.New("the servers of a cluster need names")
	}
	if settings.Isolated {
		blank := config.Default()
		blank.Complete()
		given.LeafNodes, given.MQTT, linked = blank.LeafNodes, blank.MQTT, false
	}

	var webSockets *tcp.WebSockets
	if c.options.Processes {
		if webSockets, err = enableWebSockets(&given, web); err != nil {
			return nil, err
		}
	}

	users := translate.Users(&given)
	if settings.Callout != nil {
		given.Authorization.Callout = calloutBeside(users.Users)
		users.Callout = translate.Callout(&given)
	}
	users.LeafNodes = translate.LeafUsers(&given)
	c.secrets.add("", given.Authorization.Token, given.MQTT.Token)
	c.secrets.add(web.User, web.Password, web.Token)
	c.secrets.add(given.MQTT.User, given.MQTT.Password)
	for _, u := range users.Users {
		c.secrets.add(u.Name, u.Password)
	}
	if users.LeafNodes != nil {
		for _, u := range users.LeafNodes.Users {
			c.secrets.add(u.Name, u.Password)
		}
	}
	if volume := c.options.VolumeBytes; volume > 0 && given.JetStream.MaxFileBytes == config.Dynamic {
		given.JetStream.MaxFileBytes = volume / 4 * 3
	}

	r := &rules{given: given, mapsCertificates: mapsCertificates, accounts: []string{auth.GlobalAccount}, engine: engine.Config{
		Accounts: translate.Accounts(&given), SystemAccount: given.SystemAccount, Shared: given.Shared(),
		Limits: translate.ClientLimits(&given), MQTT: translate.MQTT(&given), JetStream: translate.JetStream(&given.JetStream, dataDir),
	}}
	r.file, r.settings, r.webSockets = file, settings, webSockets
	r.engine.WebSockets.AuthTimeoutNanos, r.engine.WebSockets.PingIntervalNanos = web.AuthTimeoutNanos, web.PingIntervalNanos
	r.engine.JetStream.Scale, r.engine.HoldVersion = c.options.Scale, settings.HoldVersion
	if linked {
		r.engine.Linked, r.engine.LeafNodes = true, translate.LeafNodes(&given)
		r.engine.JetStream.Enabled = given.JetStream.Enabled || file == nil
		r.addDefaultDomains()
	}
	for _, account := range given.Accounts {
		r.accounts = append(r.accounts, account.Name)
	}
	if r.engine.Auth, err = auth.New(users); err == nil && given.HasUsers() {
		r.handshakes, err = auth.New(users)
	}
	return r, err
}

// addDefaultDomains applies default_js_domain to the accounts that have no JetStream on these servers.
func (r *rules) addDefaultDomains() {
	for i := range r.engine.Shared {
		shared := &r.engine.Shared[i]
		stores := func(a engine.Account) bool { return a.Name == shared.Name && a.JetStream != nil }
		if !r.engine.JetStream.Enabled || !slices.ContainsFunc(r.engine.Accounts, stores) {
			translate.AddDefaultDomain(&r.given.JetStream, shared)
		}
	}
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
