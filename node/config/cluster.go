package config

import (
	"errors"
	"math"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"weir/node/auth"
)

// Cluster is the cluster block.
type Cluster struct {
	// Name is the name of the cluster; servers of clusters with different names refuse each other.
	Name string
	// Host and Port are the address of the route listener. Port 0 disables clustering and -1 picks a free port. For an empty host, see
	// Config.LocalOnly.
	Host string
	Port int
	// Advertise is the host or host:port that other servers dial in place of the listening address.
	Advertise string
	// NoAdvertise hides this server's client URLs from other servers and their clients.
	NoAdvertise bool
	// Routes are the servers to connect to.
	Routes []Route
	// User and Password authenticate incoming routes. The password may be a bcrypt hash.
	User, Password string
	// TrustedNetwork says that something else, such as a firewall, keeps strangers from the port, which then needs no login.
	TrustedNetwork bool `json:",omitempty"`
	// TimeoutNanos bounds the handshake of a route.
	TimeoutNanos int64
	// ConnectRetries bounds the consecutive attempts to dial a discovered server; 0 means no limit.
	ConnectRetries int
	// WriteDeadlineNanos bounds a write to a route; 0 uses Config.WriteDeadlineNanos.
	WriteDeadlineNanos int64
	// WriteTimeout says what happens when that time is up.
	WriteTimeout WriteTimeout `json:",omitempty"`
	// TLS enables TLS on routes if it is not nil.
	TLS *TLS
}

// Route is a server to connect to.
type Route struct {
	// Address is "host:port".
	Address string
	// User and Password are the credentials for this route; "" uses those of the cluster.
	User, Password string
}

func (c *Cluster) take(v value) {
	v.block([]field{
		{"name", func(v value) { v.text(&c.Name) }},
		{"listen", func(v value) { v.listen(&c.Host, &c.Port) }},
		{"host net", func(v value) { v.text(&c.Host) }},
		{"port", func(v value) { v.integer(&c.Port, -1, PortMax) }},
		{"authorization", func(v value) { c.takeAuthorization(v) }},
		{"trusted_network", func(v value) { v.boolean(&c.TrustedNetwork) }},
		{"routes", func(v value) { c.takeRoutes(v) }},
		{"tls", func(v value) { c.TLS = takePeerTLS(v) }},
		{"cluster_advertise advertise", func(v value) { v.text(&c.Advertise) }},
		{"no_advertise", func(v value) { v.boolean(&c.NoAdvertise) }},
		{"connect_retries", func(v value) {
			v.integer(&c.ConnectRetries, math.MinInt32, math.MaxInt32)
			c.ConnectRetries = max(c.ConnectRetries, 0)
		}},
		{"write_deadline", func(v value) { v.duration(&c.WriteDeadlineNanos) }},
		{"write_timeout", func(v value) { c.WriteTimeout = takeWriteTimeout(v) }},
		ignored("pool_size", "two servers share one connection", anyNumber),
		ignored("accounts", "two servers share one connection", anyTexts),
		ignored("ping_interval", "servers exchange a heartbeat every second", anyDuration),
		ignored("ping_max", "a route is closed after five silent seconds", anyNumber),
		ignored("connect_backoff", "attempts to connect always back off, up to two seconds", anySwitch),
		{"compression", takeCompression},
		unsupportedUnless("permissions", isOff),
	})
}

// takeCompression accepts the modes of nats-server. Routes are never compressed, which affects only their speed.
func takeCompression(v value) {
	mode := ""
	switch raw := v.raw.(type) {
	case bool:
		mode = strconv.FormatBool(raw)
	case map[string]any:
		v.block([]field{
			{"mode", func(v value) { v.text(&mode) }},
			ignored("rtt_thresholds thresholds rtts rtt", "connections between servers are not compressed", anyTexts),
		})
	default:
		v.text(&mode)
	}
	switch strings.ToLower(mode) {
	case "", "false", "off", "disabled", "none", "accept":
	case "true", "on", "enabled", "s2_fast", "fast", "s2_better", "better", "s2_best", "best", "s2_auto", "auto", "s2_uncompressed":
		v.ignore("connections between servers are not compressed")
	default:
		v.problem("unsupported compression mode %q", mode)
	}
}

func (c *Cluster) takeAuthorization(v value) {
	v.block([]field{
		{"user username", func(v value) { v.text(&c.User) }},
		{"password pass", func(v value) { v.secret(&c.Password) }},
		{"timeout", func(v value) { v.seconds(&c.TimeoutNanos) }},
		{"users", func(v value) { v.problem("Cluster authorization does not allow multiple users") }},
		{"token", func(v value) { v.problem("Cluster authorization does not support tokens") }},
		{"auth_callout auth_hook", func(v value) { v.problem("Cluster authorization does not support callouts") }},
		unsupportedUnless("permissions default_permission default_permissions proxy_required", isOff),
	})
}

func (c *Cluster) takeRoutes(v value) {
	list, ok := v.items("a list of URLs")
	if !ok {
		return
	}
	c.Routes = nil
	for _, item := range list {
		text := ""
		item.text(&text)
		if text == "" {
			continue
		}
		r, err := ParseRoute(text)
		if err != nil {
			item.problem("%v", err)
			continue
		}
		if slices.Contains(c.Routes, r) {
			item.warn("Duplicate route: %s detected", r.Address)
			continue
		}
		c.Routes = append(c.Routes, r)
	}
}

var (
	errRoute    = errors.New("error parsing route url: it is not of the form nats://[user:password@]host:port")
	errListen   = errors.New("the cluster is not of the form nats://[user:password@]host:port")
	errPassword = errors.New("expected cluster password to be set")
)

// ParseRoute reads the URL of a server to connect to: scheme://[user:password@]host:port, with any scheme.
func ParseRoute(text string) (Route, error) {
	u, err := url.Parse(strings.TrimSpace(text))
	if err != nil || u.Hostname() == "" || u.Port() == "" {
		// Do not quote the URL: it may contain a password.
		return Route{}, errRoute
	}
	r := Route{Address: u.Host}
	if u.User != nil {
		r.User = u.User.Username()
		r.Password, _ = u.User.Password()
	}
	return r, nil
}

// Listen parses the URL of the --cluster flag, nats://[user:password@]host:port. An empty URL disables clustering.
func (c *Cluster) Listen(text string) error {
	if text == "" {
		c.Port = 0
		return nil
	}
	address, user := text, ""
	if _, rest, ok := strings.Cut(address, "://"); ok {
		address = rest
	}
	if login, host, found := strings.CutLast(address, "@"); found {
		user, address = login, host
	}
	colon := strings.LastIndexByte(address, ':')
	port, err := strconv.Atoi(strings.TrimSuffix(address[colon+1:], "/"))
	if colon < 0 || err != nil || port < -1 || port > PortMax || port == 0 {
		return errListen
	}
	c.Host, c.Port = strings.Trim(address[:colon], "[]"), port
	c.User, c.Password = "", ""
	if user == "" {
		return nil
	}
	info, err := url.Parse("nats://" + user + "@host")
	if err != nil {
		return errListen
	}
	password, given := info.User.Password()
	if !given {
		return errPassword
	}
	c.User, c.Password = info.User.Username(), password
	return nil
}

// ParseRoutes reads the list of the --routes flag, separated by commas.
func ParseRoutes(text string) ([]Route, error) {
	var routes []Route
	for one := range strings.SplitSeq(text, ",") {
		if strings.TrimSpace(one) == "" {
			continue
		}
		r, err := ParseRoute(one)
		if err != nil {
			return nil, err
		}
		routes = append(routes, r)
	}
	return routes, nil
}

// checkCluster validates the cluster block.
func (c *Config) checkCluster(r *refusals) {
	k := &c.Cluster
	if strings.ContainsAny(k.Name, " \t") {
		r.add("cluster.name", "cluster name cannot contain spaces")
	}
	if k.Port < -1 || k.Port > PortMax {
		r.add("", "cluster port %d is not within -1 and %d", k.Port, PortMax)
	}
	if k.Port != 0 {
		k.TLS.checkCertificate("cluster", r)
	}
	if k.Port != 0 && k.TLS != nil && k.TLS.VerifyAndMap && !k.TLS.CheckKnownURLs && k.User == "" {
		r.add("cluster.tls.verify_and_map", "cluster: verify_and_map needs the user of the cluster's authorization, which certificates have to name")
	}
	k.checkRouteHashes(r)
	// Each server would keep streams of its own under the same names, and clients would see those of whichever server they reach.
	// A route to port 0 names no server, but comes from a template in which all cluster ports are turned off.
	namesServer := func(route Route) bool { return !strings.HasSuffix(route.Address, ":0") }
	if k.Port == 0 && slices.ContainsFunc(k.Routes, namesServer) && c.JetStream.Enabled {
		r.add("cluster.routes", "the cluster block has routes but no port; to join the cluster, set \"listen\" in that block, "+
			"and to run alone, remove the routes")
	}
	if k.Port == 0 || !c.JetStream.Enabled {
		return
	}
	if c.ServerName == "" {
		r.add("cluster", "jetstream cluster requires `server_name` to be set")
	}
	if k.Name == "" {
		r.add("cluster", "jetstream cluster requires `cluster.name` to be set")
	}
}

// checkRouteHashes refuses a route on which this server has only a bcrypt hash to present, which no server accepts. A seed without routes
// needs no plain password, because the other servers dial it.
func (c *Cluster) checkRouteHashes(r *refusals) {
	if c.Port == 0 || c.ChecksCertificateNames() {
		return
	}
	lacksPassword := auth.IsBcrypt(c.Password) && c.PasswordForRoutes() == ""
	for _, route := range c.Routes {
		if auth.IsBcrypt(route.Password) || route.User == "" && lacksPassword {
			r.add("cluster.routes", "the route to %s has only a bcrypt hash to log in with, and a hash is not accepted as the password; "+
				"write the plain password into the URL, as in nats://USER:PASSWORD@%[1]s", route.Address)
		}
	}
}

// ChecksCertificateNames reports whether the names in a certificate admit a server, in which case no password is checked.
func (c *Cluster) ChecksCertificateNames() bool {
	return c.TLS != nil && (c.TLS.VerifyAndMap || c.TLS.CheckKnownURLs)
}

// PasswordForRoutes returns the password that this server presents on a route without credentials of its own. A bcrypt hash cannot be
// presented, so the password in the URL of another route stands in for it. If there is none, the result is "".
func (c *Cluster) PasswordForRoutes() string {
	if !auth.IsBcrypt(c.Password) {
		return c.Password
	}
	for _, r := range c.Routes {
		if r.User == c.User && r.Password != "" && !auth.IsBcrypt(r.Password) {
			return r.Password
		}
	}
	return ""
}
