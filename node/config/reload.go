package config

import (
	"fmt"
	"reflect"
	"slices"
	"time"
)

// Difference describes the changes of a reload.
type Difference struct {
	// Lines are the log lines for the changes. They contain no secrets.
	Lines []string
	// Users reports that authentication or permissions changed.
	Users bool
}

// option is one option before and after.
type option struct {
	// name is the option's name in the reload errors of nats-server. Where these name only a block, the option follows it.
	name      string
	was, next any
	// line is the log line for a change; "" if the option cannot be reloaded.
	line string
	// secret values are not shown.
	secret bool
}

// Compare returns the changes between two complete and checked configurations. The error names the first option that differs and cannot be
// reloaded; the caller must then apply nothing.
func Compare(was, next *Config) (Difference, error) {
	var d Difference
	options := slices.Concat(logReload(was, next), limitReload(was, next), userReload(was, next), storageReload(was, next), tlsReload(was, next),
		mqttReload(was, next), fixed(was, next), fixedOfJetStream(was, next), fixedOfWeb(was, next))
	for _, o := range options {
		switch {
		case reflect.DeepEqual(o.was, o.next):
		case o.line != "":
			d.Lines = append(d.Lines, o.line)
		case o.secret:
			return Difference{}, fmt.Errorf("config reload not supported for %s", o.name)
		default:
			return Difference{}, fmt.Errorf("config reload not supported for %s: old=%v, new=%v", o.name, o.was, o.next)
		}
	}
	for _, o := range userReload(was, next) {
		d.Users = d.Users || !reflect.DeepEqual(o.was, o.next)
	}
	d.Users = d.Users || was.TLS.mapsUsers() != next.TLS.mapsUsers()
	// These two decide who needs a certificate on the WebSocket port.
	d.Users = d.Users || was.MQTT.TLS.Verifies() != next.MQTT.TLS.Verifies() || was.LeafNodes.TLS.Verifies() != next.LeafNodes.TLS.Verifies()
	return d, nil
}

func reloaded(format string, args ...any) string { return "Reloaded: " + fmt.Sprintf(format, args...) }

func logReload(was, next *Config) []option {
	return []option{
		{name: "Trace", was: was.Log.Trace, next: next.Log.Trace, line: reloaded("trace = %v", next.Log.Trace)},
		{name: "TraceVerbose", was: was.Log.TraceVerbose, next: next.Log.TraceVerbose, line: reloaded("trace_verbose = %v", next.Log.TraceVerbose)},
		{name: "TraceHeaders", was: was.Log.TraceHeaders, next: next.Log.TraceHeaders, line: reloaded("trace_headers = %v", next.Log.TraceHeaders)},
		{name: "Debug", was: was.Log.Debug, next: next.Log.Debug, line: reloaded("debug = %v", next.Log.Debug)},
		{name: "Logtime", was: was.Log.Time, next: next.Log.Time, line: reloaded("logtime = %v", next.Log.Time)},
		{name: "LogtimeUTC", was: was.Log.TimeUTC, next: next.Log.TimeUTC, line: reloaded("logtime_utc = %v", next.Log.TimeUTC)},
		{name: "LogFormat", was: was.Log.JSON, next: next.Log.JSON, line: reloaded("log_format = %v", next.Log.format())},
		{name: "LogFile", was: was.Log.File, next: next.Log.File, line: reloaded("log_file = %v", next.Log.File)},
		{name: "Syslog", was: was.Log.Syslog, next: next.Log.Syslog, line: reloaded("syslog = %v", next.Log.Syslog)},
		{name: "RemoteSyslog", was: was.Log.RemoteSyslog, next: next.Log.RemoteSyslog, line: reloaded("remote_syslog = %v", next.Log.RemoteSyslog)},
		{name: "LogSizeLimit", was: was.Log.SizeLimitBytes, next: next.Log.SizeLimitBytes, line: reloaded("log_size_limit = %d", next.Log.SizeLimitBytes)},
		{name: "LogMaxFiles", was: was.Log.FilesMax, next: next.Log.FilesMax, line: reloaded("log_max_num = %d", next.Log.FilesMax)},
		{name: "MaxTracedMsgLen", was: was.Log.MaxTracedBytes, next: next.Log.MaxTracedBytes, line: reloaded("max_traced_msg_len = %d", next.Log.MaxTracedBytes)},
		{name: "ProfBlockRate", was: was.Monitoring.ProfBlockRate, next: next.Monitoring.ProfBlockRate, line: reloaded("prof_block_rate = %v", next.Monitoring.ProfBlockRate)},
		{name: "HTTPAllowedOrigins", was: was.Monitoring.AllowedOrigins, next: next.Monitoring.AllowedOrigins, line: reloaded("http_allowed_origins = %v", next.Monitoring.AllowedOrigins)},
		{name: "PidFile", was: was.PidFile, next: next.PidFile, line: reloaded("pid_file = %v", next.PidFile)},
		{name: "PortsFileDir", was: was.PortsFileDir, next: next.PortsFileDir, line: reloaded("ports_file_dir = %v", next.PortsFileDir)},
	}
}

func limitReload(was, next *Config) []option {
	return []option{
		{name: "MaxConn", was: was.MaxConnections, next: next.MaxConnections, line: reloaded("max_connections = %v", next.MaxConnections)},
		{name: "MaxSubTokens", was: was.MaxSubTokens, next: next.MaxSubTokens, line: reloaded("max_sub_tokens = %d", next.MaxSubTokens)},
		{name: "MaxSubs", was: was.MaxSubscriptions, next: next.MaxSubscriptions, line: reloaded("max_subscriptions = %d", next.MaxSubscriptions)},
		{name: "MaxControlLine", was: was.MaxControlLineBytes, next: next.MaxControlLineBytes, line: reloaded("max_control_line = %d", next.MaxControlLineBytes)},
		{name: "MaxConnectLine", was: was.MaxConnectLineBytes, next: next.MaxConnectLineBytes, line: reloaded("max_connect_line = %d", next.MaxConnectLineBytes)},
		{name: "MaxPayload", was: was.MaxPayloadBytes, next: next.MaxPayloadBytes, line: reloaded("max_payload = %d", next.MaxPayloadBytes)},
		{name: "MaxPending", was: was.MaxPendingBytes, next: next.MaxPendingBytes, line: reloaded("max_pending = %d", next.MaxPendingBytes)},
		{name: "PingInterval", was: was.PingIntervalNanos, next: next.PingIntervalNanos, line: reloaded("ping_interval = %v", time.Duration(next.PingIntervalNanos))},
		{name: "MaxPingsOut", was: was.PingMax, next: next.PingMax, line: reloaded("ping_max = %d", next.PingMax)},
		{name: "WriteDeadline", was: was.WriteDeadlineNanos, next: next.WriteDeadlineNanos, line: reloaded("write_deadline = %v", time.Duration(next.WriteDeadlineNanos))},
		{name: "WriteTimeout", was: was.WriteTimeout, next: next.WriteTimeout, line: reloaded("write_timeout")},
		{name: "AuthTimeout", was: was.Authorization.TimeoutNanos, next: next.Authorization.TimeoutNanos,
			line: reloaded("authorization timeout = %v", time.Duration(next.Authorization.TimeoutNanos))},
		{name: "HoldVersion", was: was.HoldVersion, next: next.HoldVersion, line: reloaded("hold_version = %d", next.HoldVersion)},
		{name: "Metadata", was: was.ServerMetadata, next: next.ServerMetadata, line: reloaded("metadata")},
	}
}

func userReload(was, next *Config) []option {
	a, b := &was.Authorization, &next.Authorization
	return []option{
		{name: "Username", was: a.User, next: b.User, line: reloaded("authorization username")},
		{name: "Password", was: a.Password, next: b.Password, line: reloaded("authorization password")},
		{name: "Authorization", was: a.Token, next: b.Token, line: reloaded("authorization token")},
		{name: "Users", was: a.Users, next: b.Users, line: reloaded("authorization users")},
		{name: "AuthCallout", was: a.Callout, next: b.Callout, line: reloaded("authorization callout")},
		{name: "Permissions", was: a.Permissions, next: b.Permissions, line: reloaded("authorization permissions")},
		{name: "Trusted operators", was: was.Trust, next: next.Trust, line: reloaded("operators and accounts"), secret: true},
		{name: "LeafNode users", was: was.LeafNodes.credentials(), next: next.LeafNodes.credentials(), line: reloaded("leafnode users")},
		{name: "NoAuthUser", was: was.NoAuthUser, next: next.NoAuthUser, line: reloaded("no_auth_user = %v", next.NoAuthUser)},
		{name: "Accounts", was: accountUsers(was), next: accountUsers(next), line: reloaded("accounts")},
		{name: "Mappings", was: was.Mappings, next: next.Mappings, line: reloaded("mappings")},
	}
}

// storageReload compares the JetStream limits of the server and of its accounts.
func storageReload(was, next *Config) []option {
	a, b := &was.JetStream, &next.JetStream
	return []option{
		{name: "JetStreamMaxMemory", was: a.MaxMemoryBytes, next: b.MaxMemoryBytes, line: reloaded("JetStream max_mem_store = %d", b.MaxMemoryBytes)},
		{name: "JetStreamMaxStore", was: a.MaxFileBytes, next: b.MaxFileBytes, line: reloaded("JetStream max_file_store = %d", b.MaxFileBytes)},
		{name: "JetStreamRequestQueueLimit", was: a.RequestQueue(), next: b.RequestQueue(), line: reloaded("JetStream request queue = %d", b.RequestQueue())},
		{name: "JetStreamLimits", was: a.Limits, next: b.Limits, line: reloaded("JetStream limits")},
		{name: "JetStreamExtHint", was: a.NoExtend, next: b.NoExtend, line: reloaded("JetStream extension_hint")},
		{name: "JetStream limits", was: accountStorage(was), next: accountStorage(next), line: reloaded("JetStream limits of accounts")},
	}
}

func accountStorage(c *Config) map[string]AccountJetStream {
	limits := make(map[string]AccountJetStream, len(c.Accounts))
	for _, a := range c.Accounts {
		if a.JetStream != nil {
			limits[a.Name] = *a.JetStream
		}
	}
	return limits
}

// accountUsers returns the accounts by name, without their JetStream limits.
func accountUsers(c *Config) map[string]Account {
	users := make(map[string]Account, len(c.Accounts))
	for _, a := range c.Accounts {
		users[a.Name] = Account{
			Users: a.Users, Permissions: a.Permissions, Limits: a.Limits, Exports: a.Exports, Imports: a.Imports, Mappings: a.Mappings, Trace: a.Trace,
		}
	}
	return users
}

// tlsReload compares the TLS options. Certificate files are read again on every reload, whether or not their names changed.
func tlsReload(was, next *Config) []option {
	state := "disabled"
	if next.TLS != nil {
		state = "enabled"
	}
	return []option{
		{name: "TLSConfig", was: was.TLS, next: next.TLS, line: reloaded("tls = %s", state)},
		{name: "AllowNonTLS", was: was.AllowNonTLS, next: next.AllowNonTLS, line: reloaded("allow_non_tls = %v", next.AllowNonTLS)},
	}
}

// fixed compares the options that cannot be reloaded, or only in part.
func fixed(was, next *Config) []option {
	port := next.Port
	if port <= 0 {
		port = was.Port
	}
	tags := option{name: "Tags", was: was.ServerTags, next: next.ServerTags, line: reloaded("tags")}
	peerTLS := option{name: "Cluster TLS", was: was.Cluster.TLS, next: next.Cluster.TLS, line: reloaded("cluster"), secret: true}
	if was.Cluster.TLS == nil || next.Cluster.TLS == nil {
		peerTLS.line = "" // servers with and without TLS cannot connect to each other
	}
	return []option{
		tags,
		{name: "ClientAdvertise", was: was.ClientAdvertise, next: next.ClientAdvertise, line: "Reload: client_advertise = " + next.ClientAdvertise},
		{name: "Host", was: was.Host, next: next.Host},
		{name: "Port", was: was.Port, next: port},
		{name: "ServerName", was: was.ServerName, next: next.ServerName},
		{name: "HTTPHost", was: was.Monitoring.Host, next: next.Monitoring.Host},
		{name: "HTTPPort", was: was.Monitoring.Port, next: next.Monitoring.Port},
		{name: "HTTPS", was: was.Monitoring.TLS, next: next.Monitoring.TLS},
		{name: "HTTPBasePath", was: was.Monitoring.BasePath, next: next.Monitoring.BasePath},
		{name: "ProfHost", was: was.Monitoring.ProfHost, next: next.Monitoring.ProfHost},
		{name: "ProfPort", was: was.Monitoring.ProfPort, next: next.Monitoring.ProfPort},
		{name: "MaxClosedClients", was: was.MaxClosedClients, next: next.MaxClosedClients},
		{name: "LameDuckDuration", was: time.Duration(was.LameDuckDurationNanos), next: time.Duration(next.LameDuckDurationNanos)},
		{name: "LameDuckGracePeriod", was: time.Duration(was.LameDuckGraceNanos), next: time.Duration(next.LameDuckGraceNanos)},
		{name: "ProxyProtocol", was: was.ProxyProtocol, next: next.ProxyProtocol},
		{name: "NoHeaderSupport", was: was.NoHeaderSupport, next: next.NoHeaderSupport},
		{name: "SystemAccount", was: was.SystemAccount, next: next.SystemAccount},
		{name: "the type of the resolver", was: was.Trust.resolverType(), next: next.Trust.resolverType(), secret: true},
		{name: "jetstream storage directory", was: was.JetStream.StoreDir, next: next.JetStream.StoreDir, secret: true},
		{name: "JetStream", was: was.JetStream.Enabled, next: next.JetStream.Enabled},
		{name: "cluster host", was: was.Cluster.Host, next: next.Cluster.Host},
		{name: "cluster port", was: was.Cluster.Port, next: next.Cluster.Port},
		{name: "Routes", was: was.Cluster.Routes, next: next.Cluster.Routes, line: reloaded("cluster routes")},
		peerTLS,
		{name: "Websocket TLS", was: was.WebSocket.TLS, next: next.WebSocket.TLS, line: reloaded("websocket tls"), secret: true},
		{name: "LeafNode port", was: was.LeafNodes.Port, next: next.LeafNodes.Port},
		{name: "LeafNode host", was: was.LeafNodes.Host, next: next.LeafNodes.Host},
		{name: "LeafNode advertise", was: was.LeafNodes.Advertise, next: next.LeafNodes.Advertise},
		{name: "LeafNode no_advertise", was: was.LeafNodes.NoAdvertise, next: next.LeafNodes.NoAdvertise},
		{name: "LeafNodes", was: was.LeafNodes, next: next.LeafNodes, line: reloaded("leafnodes")},
		{name: "cluster name", was: was.Cluster.Name, next: next.Cluster.Name},
		{name: "Cluster", was: restOfCluster(was), next: restOfCluster(next), line: reloaded("cluster")},
	}
}

// resolverType tells apart the resolvers that need different subscriptions and background work, which begin only at startup.
func (t *Trust) resolverType() [3]bool { return [...]bool{t.Dir != "", t.URL != "", t.Cache} }

// fixedOfJetStream compares the options of JetStream that cannot be reloaded. prev_key, adopt and adopt_damaged may differ, because they
// are used only at startup.
func fixedOfJetStream(was, next *Config) []option {
	a, b := &was.JetStream, &next.JetStream
	return []option{
		{name: "JetStream unsafe_ack_before_sync", was: time.Duration(a.SyncIntervalNanos), next: time.Duration(b.SyncIntervalNanos)},
		{name: "JetStream strict", was: a.Strict, next: b.Strict},
		{name: "JetStream domain", was: a.Domain, next: b.Domain},
		{name: "JetStream default_js_domain", was: a.DefaultDomains, next: b.DefaultDomains},
		{name: "JetStream feature flag js_ack_fc_v2", was: a.ScopedReplies, next: b.ScopedReplies},
		{name: "JetStream read_lease", was: a.ReadLease, next: b.ReadLease},
		{name: "JetStream unique_tag", was: a.UniqueTag, next: b.UniqueTag},
		{name: "JetStream key", was: a.Key, next: b.Key, secret: true},
		{name: "JetStream cipher", was: a.Cipher, next: b.Cipher},
	}
}

// fixedOfWeb compares the options of the websocket block that cannot be reloaded.
func fixedOfWeb(was, next *Config) []option {
	a, b := &was.WebSocket, &next.WebSocket
	return []option{
		{name: "Websocket port", was: a.Port, next: b.Port},
		{name: "Websocket host", was: a.Host, next: b.Host},
		{name: "Websocket advertise", was: a.Advertise, next: b.Advertise},
		{name: "Websocket no_tls", was: a.NoTLS, next: b.NoTLS},
		{name: "Websocket tls", was: a.TLS != nil, next: b.TLS != nil},
		{name: "Websocket tls verify_and_map", was: a.TLS.mapsUsers(), next: b.TLS.mapsUsers()},
		{name: "Websocket same_origin", was: a.SameOrigin, next: b.SameOrigin},
		{name: "Websocket allowed_origins", was: a.AllowedOrigins, next: b.AllowedOrigins},
		{name: "Websocket compression", was: a.Compression, next: b.Compression},
		{name: "Websocket handshake_timeout", was: time.Duration(a.HandshakeTimeoutNanos), next: time.Duration(b.HandshakeTimeoutNanos)},
		{name: "Websocket ping_interval", was: time.Duration(a.PingIntervalNanos), next: time.Duration(b.PingIntervalNanos)},
		{name: "Websocket authorization user", was: a.User, next: b.User, secret: true},
		{name: "Websocket authorization password", was: a.Password, next: b.Password, secret: true},
		{name: "Websocket authorization token", was: a.Token, next: b.Token, secret: true},
		{name: "Websocket authorization timeout", was: time.Duration(a.AuthTimeoutNanos), next: time.Duration(b.AuthTimeoutNanos)},
		{name: "Websocket no_auth_user", was: a.NoAuthUser, next: b.NoAuthUser, secret: true},
		{name: "Websocket jwt_cookie", was: a.JWTCookie, next: b.JWTCookie},
		{name: "Websocket user_cookie", was: a.UserCookie, next: b.UserCookie},
		{name: "Websocket pass_cookie", was: a.PasswordCookie, next: b.PasswordCookie},
		{name: "Websocket token_cookie", was: a.TokenCookie, next: b.TokenCookie},
		{name: "Websocket headers", was: a.Headers, next: b.Headers, secret: true},
	}
}

// mapsUsers reports whether clients are known by their certificates. t may be nil.
func (t *TLS) mapsUsers() bool { return t != nil && t.VerifyAndMap }

// restOfCluster is the cluster block without the options that are compared by themselves.
func restOfCluster(c *Config) Cluster {
	k := c.Cluster
	k.Routes, k.TLS = nil, nil
	return k
}
