package config

import (
	"cmp"
	"fmt"
	"math"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nkeys"

	"weir/model/subject"
	"weir/node/auth"
	"weir/transport/wire"
)

// DefaultLeafPort is the port for leaf nodes where an address names none.
const DefaultLeafPort = 7422

const defaultReconnectNanos = int64(time.Second)

// LeafNodes is the leafnodes block: the port for leaf nodes, and the remotes that this server dials.
type LeafNodes struct {
	// Host and Port are the listening address. Port 0 does not listen, -1 takes any free port.
	Host string
	Port int
	// Advertise is the address, host or host:port, that is announced instead. NoAdvertise announces none.
	Advertise   string
	NoAdvertise bool
	// TLS is nil for plain connections.
	TLS *TLS
	// User and Password, or Nkey, are the single accepted credential, and Users a list of them. Without any, the users of clients apply.
	// Account is the account of the single credential, or of leaf nodes without credentials.
	User, Password, Nkey, Account string
	Users                         []LeafUser
	// Compression applies to accepted connections.
	Compression wire.Compression
	// MinVersion is the oldest server version that is accepted; empty accepts all.
	MinVersion string
	// Isolate withholds the interest of each leaf connection from the others.
	Isolate bool
	// AuthTimeoutNanos and WriteDeadlineNanos override the settings for clients unless they are 0.
	AuthTimeoutNanos, WriteDeadlineNanos int64
	// PingIntervalNanos and PingMax do so too, for accepted and dialed connections.
	PingIntervalNanos int64 `json:",omitempty"`
	PingMax           int   `json:",omitempty"`
	// WriteTimeout says what happens when the write deadline is up.
	WriteTimeout WriteTimeout `json:",omitempty"`

	Remotes []LeafRemote
	// ReconnectNanos is the pause between attempts to reach a remote, DialTimeoutNanos the default for LeafRemote.DialTimeoutNanos.
	ReconnectNanos, DialTimeoutNanos int64
}

// LeafUser is a user that only leaf nodes can log in as.
type LeafUser struct{ Name, Password, Account string }

// LeafRemote is a system to which this server keeps one leaf connection.
type LeafRemote struct {
	// URLs are its servers. They are shuffled unless NoRandomize is set, and extended by those it announces unless IgnoreDiscovered is.
	URLs                          []LeafURL
	NoRandomize, IgnoreDiscovered bool
	// Account is the local account; "" is that of clients without credentials.
	Account string
	// Credentials names a file with a JWT and a seed; Seed is an nkey seed alone.
	Credentials, Seed string
	// TLS is the tls block, or nil. Protected is set if the scheme of a URL demands TLS.
	TLS       *TLS
	Protected bool
	// WebSocket is set for ws and wss URLs. Deflate asks for permessage-deflate, NoMasking for unmasked frames.
	WebSocket, Deflate, NoMasking bool
	Compression                   wire.Compression
	// Proxy is nil for direct connections.
	Proxy *LeafProxy
	// DenyImports and DenyExports are subject patterns that do not cross the connection inwards and outwards.
	DenyImports, DenyExports []string
	// Hub makes this server the hub although it dials.
	Hub bool
	// Isolate withholds the interest of other leaf connections from this one; RequestIsolation asks the remote to do so.
	Isolate, RequestIsolation bool
	// Migrate moves the leadership of the account's streams to other servers once the connection has been down for MigrateDelayNanos.
	Migrate           bool  `json:",omitempty"`
	MigrateDelayNanos int64 `json:",omitempty"`
	// Disabled keeps the remote from being dialed.
	Disabled bool
	// DialTimeoutNanos bounds the TCP connect, InfoTimeoutNanos the wait for the first INFO; 0 selects a default.
	DialTimeoutNanos, InfoTimeoutNanos int64
}

// LeafURL is a parsed URL of a remote.
type LeafURL struct {
	// Address is "host:port"; Path is the path prefix of a WebSocket.
	Address, Path string
	// User and Password are the credentials in the URL. A user without a password is also sent as a token.
	User, Password string
}

// LeafProxy is an HTTP proxy that tunnels a leaf connection.
type LeafProxy struct {
	// Address is "host:port".
	Address        string
	User, Password string
	// TLS is nil for an http proxy.
	TLS *TLS
	// TimeoutNanos bounds setting up the tunnel; 0 selects the dial timeout.
	TimeoutNanos int64
}

func (l *LeafNodes) take(v value) {
	l.ReconnectNanos = defaultReconnectNanos
	v.block([]field{
		{"listen", func(v value) { v.listen(&l.Host, &l.Port) }},
		{"host net", func(v value) { v.text(&l.Host) }},
		{"port", func(v value) { v.integer(&l.Port, -1, PortMax) }},
		{"advertise leafnode_advertise", func(v value) { v.text(&l.Advertise) }},
		{"no_advertise", func(v value) { v.boolean(&l.NoAdvertise) }},
		{"tls", func(v value) { l.TLS = takeClientTLS(v) }},
		{"authorization", l.takeAuthorization},
		{"remotes", func(v value) {
			list, _ := v.items("a list of remotes")
			for _, item := range list {
				l.Remotes = append(l.Remotes, takeRemote(item))
			}
		}},
		{"reconnect reconnect_delay reconnect_interval", func(v value) {
			v.seconds(&l.ReconnectNanos)
			l.ReconnectNanos = cmp.Or(l.ReconnectNanos, defaultReconnectNanos)
		}},
		{"dial_timeout", func(v value) { v.seconds(&l.DialTimeoutNanos) }},
		{"write_deadline", func(v value) { v.duration(&l.WriteDeadlineNanos) }},
		{"ping_interval", func(v value) { v.duration(&l.PingIntervalNanos) }},
		{"ping_max", func(v value) { v.integer(&l.PingMax, 0, math.MaxInt32) }},
		{"compression", func(v value) { l.Compression = takeLeafCompression(v) }},
		{"isolate_leafnode_interest isolate", func(v value) { v.boolean(&l.Isolate) }},
		{"min_version minimum_version", func(v value) {
			v.text(&l.MinVersion)
			if version, err := wire.ParseVersion(l.MinVersion); err != nil {
				v.problem("%v", err)
			} else if slices.Compare(version, []int{2, 8, 0}) < 0 {
				v.problem("the minimum version should be at least 2.8.0") // older servers do not send theirs
			}
		}},
		{"write_timeout", func(v value) { l.WriteTimeout = takeWriteTimeout(v) }},
	})
}

func (l *LeafNodes) takeAuthorization(v value) {
	v.block([]field{
		{"user username", func(v value) { v.text(&l.User) }},
		{"password pass", func(v value) { v.secret(&l.Password) }},
		{"nkey", func(v value) {
			v.text(&l.Nkey)
			if l.Nkey = auth.KeyID(l.Nkey); !auth.IsUserKey(l.Nkey) {
				v.problem("%q is not the public nkey of a user", v.key)
			}
		}},
		{"account", func(v value) { v.text(&l.Account) }},
		{"timeout", func(v value) { v.seconds(&l.AuthTimeoutNanos) }},
		{"users", l.takeUsers},
		unsupported("token"),
		unsupportedUnless("proxy_required", isOff),
	})
	switch {
	case l.User != "" && len(l.Users) > 0:
		v.problem("Can not have a single user/pass and a users array")
	case l.Nkey != "" && (l.User != "" || len(l.Users) > 0):
		v.problem("Can not have a single nkey and users")
	case l.Password != "" && l.User == "" && len(l.Users) == 0: // beside users, it is a variable PASS for them
		v.problem("a password for leaf nodes requires a user")
	}
}

func (l *LeafNodes) takeUsers(v value) {
	list, _ := v.items("a list of users")
	seen := map[string]bool{}
	for _, item := range list {
		var u LeafUser
		item.block([]field{
			{"user username", func(v value) { v.text(&u.Name) }},
			{"password pass", func(v value) { v.secret(&u.Password) }},
			{"account", func(v value) { v.text(&u.Account) }},
			unsupportedUnless("proxy_required", isOff),
		})
		if u.Name == "" {
			item.problem("User entry requires a user")
		} else if seen[u.Name] {
			item.problem("Duplicate user %q detected", u.Name)
		}
		seen[u.Name] = true
		l.Users = append(l.Users, u)
	}
	if len(list) == 0 {
		v.problem(noUsers)
	}
}

// takeLeafCompression reads a mode, or a block with a mode and thresholds.
func takeLeafCompression(v value) (c wire.Compression) {
	takeMode := func(v value) {
		switch text := strings.ToLower(fmt.Sprint(v.raw)); strings.TrimPrefix(text, "s2_") {
		case "on", "enabled", "true", "auto":
			c.Mode = wire.CompressionAuto
		case "off", "disabled", "false":
			c.Mode = wire.CompressionOff
		case "accept":
			c.Mode = wire.CompressionAccept
		case "fast":
			c.Mode = wire.CompressionFast
		case "better":
			c.Mode = wire.CompressionBetter
		case "best":
			c.Mode = wire.CompressionBest
		default:
			v.problem("unsupported compression mode; use off, accept, s2_auto, s2_fast, s2_better or s2_best")
		}
	}
	if _, isBlock := v.raw.(map[string]any); !isBlock {
		takeMode(v)
		return c
	}
	v.block([]field{{"mode", takeMode}, {"rtt_thresholds thresholds rtts rtt", func(v value) { c.ThresholdsNanos = takeThresholds(v) }}})
	return c
}

// takeThresholds reads ascending round-trip times, of which zeros skip a level. Trailing zeros are dropped.
func takeThresholds(v value) []int64 {
	list, _ := v.items("a list of durations")
	thresholds, used := make([]int64, len(list)), 0
	for i, item := range list {
		if item.seconds(&thresholds[i]); thresholds[i] == 0 {
			continue
		}
		if used > 0 && thresholds[i] < thresholds[used-1] {
			item.problem("RTT thresholds must be in ascending order")
		}
		used = i + 1
	}
	if len(list) > 0 && used == 0 || used > wire.ThresholdsMax {
		v.problem("s2_auto takes 1 to %d RTT thresholds", wire.ThresholdsMax)
	}
	return thresholds[:used]
}

func takeRemote(item value) (r LeafRemote) {
	item.block([]field{
		{"url", r.takeURLs},
		{"urls", r.takeURLs},
		{"no_randomize dont_randomize", func(v value) { v.boolean(&r.NoRandomize) }},
		{"ignore_discovered_servers", func(v value) { v.boolean(&r.IgnoreDiscovered) }},
		{"account local", func(v value) { v.text(&r.Account) }},
		{"creds credentials", func(v value) { v.filePath(&r.Credentials) }},
		{"nkey seed", func(v value) {
			v.credential(&r.Seed)
			if _, err := nkeys.FromSeed([]byte(r.Seed)); err != nil {
				v.problem("%q is not the seed of a key", v.key)
			}
		}},
		{"tls", func(v value) { r.TLS = takeRemoteTLS(v) }},
		{"ws_compression ws_compress websocket_compression websocket_compress", func(v value) { v.boolean(&r.Deflate) }},
		{"ws_no_masking websocket_no_masking", func(v value) { v.boolean(&r.NoMasking) }},
		{"compression", func(v value) { r.Compression = takeLeafCompression(v) }},
		{"proxy", func(v value) { r.Proxy = takeProxy(v) }},
		{"deny_imports deny_import", func(v value) { r.DenyImports = takeSubjects(v) }},
		{"deny_exports deny_export", func(v value) { r.DenyExports = takeSubjects(v) }},
		{"hub", func(v value) { v.boolean(&r.Hub) }},
		{"isolate_leafnode_interest isolate", func(v value) { v.boolean(&r.Isolate) }},
		{"request_isolation", func(v value) { v.boolean(&r.RequestIsolation) }},
		{"disabled", func(v value) { v.boolean(&r.Disabled) }},
		{"dial_timeout", func(v value) { v.seconds(&r.DialTimeoutNanos) }},
		{"first_info_timeout", func(v value) { v.seconds(&r.InfoTimeoutNanos) }},
		{"jetstream_cluster_migrate js_cluster_migrate", r.takeMigrate},
	})
	if len(r.URLs) == 0 {
		item.problem("a remote needs the url of a hub")
	}
	if r.Credentials != "" && r.Seed != "" {
		item.problem("a remote can not have both credentials and an nkey")
	}
	return r
}

// takeMigrate reads a boolean, or a block with the delay.
func (r *LeafRemote) takeMigrate(v value) {
	if _, r.Migrate = v.raw.(map[string]any); !r.Migrate {
		v.boolean(&r.Migrate)
		return
	}
	v.block([]field{{"leader_migrate_delay", func(v value) { v.duration(&r.MigrateDelayNanos) }}})
}

func takeSubjects(v value) []string {
	list := v.texts()
	for _, pattern := range list {
		if !subject.Valid(pattern) {
			v.problem("subject %q is not a valid subject", pattern)
		}
	}
	return list
}

// takeURLs reads scheme://user:password@host:port, or a list of them. As in nats-server, unknown schemes mean plain TCP.
func (r *LeafRemote) takeURLs(v value) {
	for _, text := range v.texts() {
		if !strings.Contains(text, "://") {
			text = "nats-leaf://" + text
		}
		u, err := url.Parse(strings.TrimSpace(text))
		if err != nil || u.Hostname() == "" {
			v.problem("%q holds an address that is no URL", v.key) // not quoted: it may hold a password
			continue
		}
		web := u.Scheme == "ws" || u.Scheme == "wss"
		if len(r.URLs) > 0 && web != r.WebSocket {
			v.problem("a remote can not mix WebSocket and other URLs")
		}
		r.WebSocket, r.Protected = web, r.Protected || u.Scheme == "tls" || u.Scheme == "wss"
		password, _ := u.User.Password()
		r.URLs = append(r.URLs, LeafURL{Address: withPort(u, DefaultLeafPort), Path: u.Path, User: u.User.Username(), Password: password})
	}
}

func withPort(u *url.URL, standard int) string {
	if u.Port() == "" {
		return fmt.Sprintf("%s:%d", strings.TrimSuffix(u.Host, ":"), standard)
	}
	return u.Host
}

func takeProxy(v value) *LeafProxy {
	p, text := &LeafProxy{}, ""
	v.block([]field{
		{"url", func(v value) { v.text(&text) }},
		{"username", func(v value) { v.text(&p.User) }},
		{"password", func(v value) { v.secret(&p.Password) }},
		{"timeout", func(v value) { v.seconds(&p.TimeoutNanos) }},
		{"tls", func(v value) { p.TLS = takeRemoteTLS(v) }},
	})
	switch u, err := url.Parse(text); {
	case err != nil || u.Hostname() == "" || u.Scheme != "http" && u.Scheme != "https":
		v.problem("a proxy needs a url of the form http://HOST:PORT or https://HOST:PORT")
	case (p.User == "") != (p.Password == ""):
		v.problem("a proxy needs both username and password, or neither")
	case u.Scheme == "https":
		p.Address, p.TLS = withPort(u, 443), cmp.Or(p.TLS, NewTLS())
	case p.TLS != nil:
		v.problem("the tls block of a proxy needs an https url")
	default:
		p.Address = withPort(u, 80)
	}
	return p
}

// checkLeafNodes reports conflicts between the leafnodes block and the rest of the configuration.
func (c *Config) checkLeafNodes(r *refusals) {
	l := &c.LeafNodes
	if c.Trust.Enabled() && (l.User != "" || l.Nkey != "" || l.Account != "" || len(l.Users) > 0) {
		r.add("leafnodes.authorization", "leafnodes: operators do not allow users to be configured directly")
	}
	if l.Port != 0 {
		l.TLS.checkCertificate("leafnodes", r)
	}
	known := func(name string) bool {
		return c.Trust.Enabled() || name == "" || name == GlobalAccount || name == c.SystemAccount ||
			slices.ContainsFunc(c.Accounts, func(a Account) bool { return a.Name == name })
	}
	for _, u := range append([]LeafUser{{Account: l.Account}}, l.Users...) {
		if !known(u.Account) {
			r.add("leafnodes.authorization", "leafnodes: account %q is not defined", u.Account)
		}
	}
	for i, remote := range l.Remotes {
		if !known(remote.Account) {
			r.add("leafnodes.remotes", "leafnodes: account %q of a remote is not defined", remote.Account)
		}
		if slices.ContainsFunc(l.Remotes[:i], func(o LeafRemote) bool {
			return o.Account == remote.Account && o.Credentials == remote.Credentials && o.Seed == remote.Seed && slices.Equal(o.URLs, remote.URLs)
		}) {
			r.add("leafnodes.remotes", "leafnodes: remote %d duplicates an earlier one", i+1)
		}
	}
	if len(l.Remotes) > 0 && c.Cluster.Port != 0 && c.Cluster.Name == "" {
		r.add("cluster", "leafnodes: a cluster with remotes needs a name, by which the hub recognizes its servers; set cluster.name")
	}
}

// credentials returns the options that decide which leaf nodes are accepted.
func (l *LeafNodes) credentials() []any {
	return []any{l.User, l.Password, l.Nkey, l.Account, l.Users, l.TLS != nil && l.TLS.VerifyAndMap}
}
