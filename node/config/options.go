package config

import (
	"math"
	"net/netip"
	"strconv"
	"strings"

	"weir/node/config/syntax"
)

// Apply reads the options of a tree from [syntax.Parse]. Options that the file omits keep their values. Apply returns the warnings, and all
// problems as one error of type Problems; after an error, c is partly modified.
func (c *Config) Apply(tree map[string]any) (Problems, error) {
	c.positions = positions{}
	d := &decoder{positions: c.positions, repeatsChecked: map[*syntax.Value]bool{}}
	root := value{d: d, key: "configuration", raw: tree}
	root.block(c.options())
	if c.Port == 0 {
		c.Port = DefaultPort
	}
	d.checkEmptyPasswords(c)
	d.checkShared(c)
	d.problems.sort()
	d.warnings.sort()
	return d.warnings, d.problems.err()
}

// options returns the top-level options.
func (c *Config) options() []field {
	var fields []field
	fields = append(fields, c.listenOptions()...)
	fields = append(fields, c.logOptions()...)
	fields = append(fields, c.limitOptions()...)
	fields = append(fields, c.userOptions()...)
	return append(fields,
		field{"jetstream", func(v value) { c.JetStream.take(v) }},
		field{"store_dir storedir", func(v value) { c.JetStream.takeStoreDir(v) }},
		field{"cluster", func(v value) { c.Cluster.take(v) }},
		field{"websocket ws", func(v value) { c.WebSocket.take(v) }},
		field{"leafnodes leaf", func(v value) { c.LeafNodes.take(v) }},
		unsupportedUnless("gateway", hasPortZero),
		field{"mqtt", c.MQTT.take},
		field{"tls", func(v value) { c.TLS = takeClientTLS(v) }},
		field{"allow_non_tls", func(v value) { v.boolean(&c.AllowNonTLS) }},
		unsupportedUnless("ocsp", offWhen("mode", "never")),
		unsupportedUnless("ocsp_cache", offWhen("type", "none")),
		field{"operator operators roots root root_operators root_operator", func(v value) { c.Trust.Operators = v.texts() }},
		field{"trusted trusted_keys", func(v value) { c.Trust.takeKeys(v) }},
		field{"resolver account_resolver accounts_resolver", func(v value) { c.Trust.takeResolver(v) }},
		field{"resolver_preload", func(v value) { c.Trust.takePreload(v) }},
		field{"resolver_pinned_accounts", func(v value) { c.Trust.Pinned = v.texts() }},
		field{"default_sentinel", func(v value) { v.text(&c.Trust.Sentinel) }},
		field{"resolver_tls", func(v value) { c.Trust.TLS = takeRemoteTLS(v) }},
		field{"default_js_domain", c.JetStream.takeDefaultDomains},
		field{"feature_flags", c.JetStream.takeFeatureFlags},
		unsupportedUnless("proxies", isOff),
		field{"allowed_algorithms", c.Trust.takeAlgorithms},
		field{"proxy_protocol", func(v value) { v.boolean(&c.ProxyProtocol) }},
	)
}

func (c *Config) listenOptions() []field {
	return []field{
		{"listen", func(v value) { v.listen(&c.Host, &c.Port) }},
		{"host net", func(v value) { v.text(&c.Host) }},
		{"port", func(v value) { v.integer(&c.Port, -1, PortMax) }},
		{"server_name", func(v value) { v.text(&c.ServerName) }},
		{"client_advertise", func(v value) { v.text(&c.ClientAdvertise) }},
		{"http http_port monitor_port", func(v value) { c.Monitoring.takeAddress(v, false) }},
		{"https https_port", func(v value) { c.Monitoring.takeAddress(v, true) }},
		{"prof_port", func(v value) { v.listen(&c.Monitoring.ProfHost, &c.Monitoring.ProfPort) }},
		{"prof_block_rate", func(v value) { v.integer(&c.Monitoring.ProfBlockRate, 0, math.MaxInt32) }},
		{"http_base_path", func(v value) { v.text(&c.Monitoring.BasePath) }},
		{"http_allowed_origins", func(v value) { c.Monitoring.AllowedOrigins = v.origins() }},
		{"server_tags", func(v value) { c.ServerTags = v.texts() }},
		{"server_metadata", func(v value) {
			pairs, _ := v.entries("a block of texts")
			c.ServerMetadata = make(map[string]string, len(pairs))
			for _, pair := range pairs {
				var text string
				pair.text(&text)
				c.ServerMetadata[pair.key] = text
			}
		}},
		{"pid_file pidfile", func(v value) { v.filePath(&c.PidFile) }},
		{"ports_file_dir", func(v value) { v.directory(&c.PortsFileDir) }},
	}
}

func (c *Config) logOptions() []field {
	return []field{
		{"debug", func(v value) { v.boolean(&c.Log.Debug) }},
		{"trace", func(v value) { v.boolean(&c.Log.Trace) }},
		{"trace_verbose", func(v value) {
			v.boolean(&c.Log.TraceVerbose)
			c.Log.Trace = c.Log.Trace || c.Log.TraceVerbose
		}},
		{"trace_headers", func(v value) {
			v.boolean(&c.Log.TraceHeaders)
			c.Log.Trace = c.Log.Trace || c.Log.TraceHeaders
		}},
		{"logtime", func(v value) { v.boolean(&c.Log.Time) }},
		{"logtime_utc", func(v value) { v.boolean(&c.Log.TimeUTC) }},
		{"log_format", c.Log.takeFormat},
		{"log_file logfile", func(v value) { v.filePath(&c.Log.File) }},
		{"syslog", func(v value) { v.boolean(&c.Log.Syslog) }},
		{"remote_syslog", func(v value) { v.text(&c.Log.RemoteSyslog) }},
		{"log_size_limit logfile_size_limit", func(v value) { v.integer64(&c.Log.SizeLimitBytes, 0, sizeMax) }},
		{"log_max_num logfile_max_num", func(v value) { v.integer(&c.Log.FilesMax, 0, math.MaxInt32) }},
		{"max_traced_msg_len", func(v value) { v.integer(&c.Log.MaxTracedBytes, -1, math.MaxInt32) }},
		ignored("connect_error_reports reconnect_error_reports", "the first failed attempt is logged, and later ones at debug level", anyNumber),
	}
}

func (c *Config) limitOptions() []field {
	return []field{
		{"max_control_line", func(v value) { v.integer(&c.MaxControlLineBytes, 0, math.MaxInt32) }},
		{"max_connect_line", func(v value) { v.integer(&c.MaxConnectLineBytes, 0, math.MaxInt32) }},
		{"max_payload", func(v value) {
			v.integer(&c.MaxPayloadBytes, 0, math.MaxInt32)
			if c.MaxPayloadBytes > LargePayloadBytes {
				v.advise("maximum payloads over 8 MiB are not recommended")
			}
		}},
		{"max_pending", func(v value) { v.integer64(&c.MaxPendingBytes, 0, sizeMax) }},
		{"max_connections max_conn", func(v value) { v.integer(&c.MaxConnections, math.MinInt32, math.MaxInt32) }},
		{"max_subscriptions max_subs", func(v value) { v.integer(&c.MaxSubscriptions, -1, math.MaxInt32) }},
		{"max_subscription_tokens max_sub_tokens", func(v value) { v.integer(&c.MaxSubTokens, 1, math.MaxUint8) }},
		{"max_closed_clients", func(v value) {
			v.integer(&c.MaxClosedClients, 0, math.MaxInt32)
			if c.MaxClosedClients > DefaultMaxClosedClients {
				c.MaxClosedClients = DefaultMaxClosedClients
				v.advise("option %q is lowered to %d, the most that weir remembers", v.key, DefaultMaxClosedClients)
			}
		}},
		{"ping_interval", func(v value) { v.duration(&c.PingIntervalNanos) }},
		{"ping_max", func(v value) { v.integer(&c.PingMax, 0, math.MaxInt32) }},
		{"write_deadline", func(v value) { v.duration(&c.WriteDeadlineNanos) }},
		{"write_timeout", func(v value) { c.WriteTimeout = takeWriteTimeout(v) }},
		{"lame_duck_duration", func(v value) {
			v.duration(&c.LameDuckDurationNanos)
			if c.LameDuckDurationNanos < LameDuckDurationMinNanos {
				v.problem("invalid lame_duck_duration of %v, minimum is 30 seconds", v.raw)
			}
		}},
		{"lame_duck_grace_period", func(v value) { v.duration(&c.LameDuckGraceNanos) }},
		{"hold_version", func(v value) { v.integer(&c.HoldVersion, 0, math.MaxInt32) }},
		{"no_header_support", func(v value) { v.boolean(&c.NoHeaderSupport) }},
		ignored("no_fast_producer_stall", "publishers are always slowed down for a subscriber that falls behind", anyValue),
		ignored("disable_sublist_cache no_sublist_cache", "the cache of matches is bounded and always on", anyValue),
	}
}

// takeWriteTimeout reads write_timeout.
func takeWriteTimeout(v value) WriteTimeout {
	text := ""
	v.text(&text)
	switch policy := WriteTimeout(text); policy {
	case WriteTimeoutClose, WriteTimeoutRetry:
		return policy
	case "default", "":
	default:
		v.problem("write_timeout must be 'default', 'close' or 'retry'")
	}
	return WriteTimeoutDefault
}

// takeAddress reads the address of the monitoring listener.
func (m *Monitoring) takeAddress(v value, tls bool) {
	host, port := m.Host, 0
	v.listen(&host, &port)
	switch {
	case m.Port == 0 || m.TLS == tls:
		m.Host, m.Port = host, port
		m.TLS = tls && port != 0
	case port != 0:
		v.problem("monitoring listens on either an HTTP or an HTTPS port; remove one of them")
	}
}

// listen reads a port, or "host:port".
func (v value) listen(host *string, port *int) {
	text, ok := v.raw.(string)
	if !ok {
		v.integer(port, -1, PortMax)
		return
	}
	colon := strings.LastIndexByte(text, ':')
	if colon < 0 {
		v.problem("could not parse address string %q", text)
		return
	}
	n, err := strconv.Atoi(text[colon+1:])
	if err != nil || n < -1 || n > PortMax {
		v.problem("could not parse port %q", text[colon+1:])
		return
	}
	name := text[:colon]
	if bare, ok := strings.CutPrefix(name, "["); ok {
		name = strings.TrimSuffix(bare, "]")
		if _, err := netip.ParseAddr(name); err != nil {
			v.problem("could not parse address string %q", text)
			return
		}
	} else if strings.Contains(name, ":") {
		v.problem("could not parse address string %q", text)
		return
	}
	*host, *port = name, n
}

// SplitAdvertised splits an address to advertise, host or host:port, and removes the brackets of an IPv6 address. Port 0 stands for the
// listening port.
func SplitAdvertised(address string) (host string, port int) {
	host = address
	// The colons of a bare IPv6 address are not followed by a port.
	if colon := strings.LastIndexByte(address, ':'); strings.Count(address, ":") == 1 || strings.Contains(address, "]:") {
		host = address[:colon]
		port, _ = strconv.Atoi(address[colon+1:]) // 0 if it is no number
	}
	return strings.Trim(host, "[]"), max(port, 0)
}
