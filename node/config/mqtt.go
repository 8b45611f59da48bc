package config

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"weir/model/mqtt"
)

// Defaults of the mqtt block.
const (
	DefaultMQTTMaxAckPending = 1024
	DefaultMQTTAPITimeout    = 5 * time.Second
)

// MQTT is the mqtt block.
type MQTT struct {
	// Host and Port are the address of the listener. Port 0 disables MQTT, also over WebSocket, and -1 picks a free port. An empty host listens
	// on all addresses.
	Host string
	Port int
	// TLS enables TLS if it is not nil.
	TLS *TLS
	// User, Password, Token and NoAuthUser override the corresponding top-level options for MQTT clients.
	User, Password, Token, NoAuthUser string
	// AuthTimeout overrides Authorization.TimeoutNanos unless it is 0.
	AuthTimeout time.Duration
	// MaxAckPending bounds the unacknowledged deliveries of a session.
	MaxAckPending int
	// MaxAckPendingBytes bounds the size of those deliveries; 0 means 2 MiB.
	MaxAckPendingBytes int64
	// AckWait is the time after which an unacknowledged delivery is repeated on its connection; 0 means never.
	AckWait time.Duration
	// MaxQueued is the number of waiting messages beyond which a session drops its oldest, or 0 if it keeps them all.
	MaxQueued int
	// APITimeout is how long a client may wait for its session's storage.
	APITimeout time.Duration
	// Domain is the JetStream domain that is to keep the sessions. Only the server's own can.
	Domain string
	// Replicas is the number of copies of the sessions and messages of an account; 0 takes up to three servers.
	Replicas int
	// InactiveThreshold is the time after which the session of an absent client is dropped; 0 means never.
	InactiveThreshold time.Duration
	// RejectQoS2Publish closes a client that publishes with QoS 2. DowngradeQoS2Subscribe grants QoS 1 to those that ask for 2.
	RejectQoS2Publish, DowngradeQoS2Subscribe bool
}

// Overrides reports whether the block opens a port with its own authentication.
func (m *MQTT) Overrides() bool {
	return m.Port != 0 && (m.User != "" || m.Token != "" || m.NoAuthUser != "")
}

// MapsCertificates reports whether the block opens a port whose clients are known by their certificates.
func (m *MQTT) MapsCertificates() bool { return m.Port != 0 && m.TLS != nil && m.TLS.VerifyAndMap }

// listensNowhere matches the block of a listener without a port.
func listensNowhere(v value) bool {
	_, block := v.raw.(map[string]any)
	return block && (hasPortZero(v) || v.entry("port") == nil && v.entry("listen") == nil)
}

func (m *MQTT) take(v value) {
	if listensNowhere(v) {
		return // templates switch MQTT off by its port, and leave empty passwords and the like in the block
	}
	v.block([]field{
		{"listen", func(v value) { v.listen(&m.Host, &m.Port) }},
		{"host net", func(v value) { v.text(&m.Host) }},
		{"port", func(v value) { v.integer(&m.Port, -1, PortMax) }},
		{"tls", func(v value) { m.TLS = takeWebTLS(v) }},
		{"authorization authentication", func(v value) { takeOverride(v, &m.User, &m.Password, &m.Token, (*int64)(&m.AuthTimeout)) }},
		{"no_auth_user", func(v value) { v.text(&m.NoAuthUser) }},
		{"max_ack_pending max_pending max_inflight", func(v value) { v.integer(&m.MaxAckPending, 0, math.MaxUint16) }},
		{"max_ack_pending_bytes", func(v value) { v.size(&m.MaxAckPendingBytes) }},
		{"max_queued", func(v value) { v.integer(&m.MaxQueued, 0, math.MaxInt32) }},
		{"js_api_timeout api_timeout", func(v value) { v.duration((*int64)(&m.APITimeout)) }},
		{"js_domain", func(v value) { v.text(&m.Domain) }},
		{"stream_replicas", func(v value) {
			v.integer(&m.Replicas, math.MinInt32, math.MaxInt32)
			m.Replicas = max(m.Replicas, 0)
		}},
		{"consumer_inactive_threshold consumer_auto_cleanup", func(v value) { v.duration((*int64)(&m.InactiveThreshold)) }},
		{"reject_qos2_publish", func(v value) { v.boolean(&m.RejectQoS2Publish) }},
		{"downgrade_qos2_subscribe", func(v value) { v.boolean(&m.DowngradeQoS2Subscribe) }},
		{"ack_wait ackwait", func(v value) { v.duration((*int64)(&m.AckWait)) }},
		ignored("consumer_replicas", "sessions have as many copies as their messages; see stream_replicas", anyNumber),
		ignoredIfOn("consumer_memory_storage", "sessions are stored together with their messages"),
	})
}

// checkMQTT validates the mqtt block.
func (c *Config) checkMQTT(r *refusals) {
	m := &c.MQTT
	if m.Port == 0 {
		return
	}
	m.TLS.checkCertificate("mqtt", r)
	c.checkOverride("mqtt", m.User, m.Token, m.NoAuthUser, r)
	// A whole window is sent at once. If it did not fit, the client would be closed as a slow consumer after each reconnect.
	if most := min(int64(c.MaxPendingBytes)/2, mqtt.WindowBytesCeiling); m.MaxAckPendingBytes < 0 || m.MaxAckPendingBytes > max(most, 0) {
		r.add("mqtt.max_ack_pending_bytes",
			"mqtt max_ack_pending_bytes (%d) must be within 0 and %d, which is half of the server's max_pending or at most 1 GiB",
			m.MaxAckPendingBytes, most)
	}
	if !c.JetStream.Enabled && c.Cluster.Port == 0 && c.LeafNodes.Port == 0 && len(c.LeafNodes.Remotes) == 0 {
		r.add("mqtt", "mqtt requires JetStream to be enabled if running in standalone mode")
	}
}

// completeMQTT replaces zero with the default.
func (c *Config) completeMQTT() {
	m := &c.MQTT
	m.MaxAckPending = cmp.Or(m.MaxAckPending, DefaultMQTTMaxAckPending)
	m.APITimeout = cmp.Or(m.APITimeout, DefaultMQTTAPITimeout)
}

// noticeMQTT reports what nats-server would leave to the JetStream of other servers.
func (c *Config) noticeMQTT(add func(string, ...any)) {
	m := &c.MQTT
	if m.Port == 0 {
		return
	}
	if !c.JetStream.Enabled {
		add("MQTT clients will be refused: weir keeps their sessions in the JetStream of the server that they connect to, not in that of a hub " +
			"or of other members; add a jetstream block, or move the mqtt block to a server that has one")
		return
	}
	if m.Domain != "" && m.Domain != c.JetStream.Domain {
		add("option \"js_domain\" has no effect in weir: MQTT sessions and retained messages are kept in the server's own JetStream, "+
			"not in domain %q, so accounts with MQTT clients need JetStream here", m.Domain)
	}
	for _, account := range slices.Sorted(maps.Keys(c.JetStream.DefaultDomains)) {
		if domain := c.JetStream.DefaultDomains[account]; domain != "" && domain != c.JetStream.Domain {
			add("default_js_domain does not apply to MQTT: account %q needs JetStream on this server, not in domain %q, or its MQTT clients are refused",
				account, domain)
		}
	}
}

// mqttReload compares the mqtt block.
func mqttReload(was, next *Config) []option {
	a, b := &was.MQTT, &next.MQTT
	return []option{
		{name: "MQTT port", was: a.Port, next: b.Port},
		{name: "MQTT host", was: a.Host, next: b.Host},
		{name: "MQTT tls", was: a.TLS != nil, next: b.TLS != nil},
		{name: "MQTT tls verify_and_map", was: a.TLS.mapsUsers(), next: b.TLS.mapsUsers()},
		{name: "MQTT authorization user", was: a.User, next: b.User, secret: true},
		{name: "MQTT authorization password", was: a.Password, next: b.Password, secret: true},
		{name: "MQTT authorization token", was: a.Token, next: b.Token, secret: true},
		{name: "MQTT authorization timeout", was: a.AuthTimeout, next: b.AuthTimeout},
		{name: "MQTT no_auth_user", was: a.NoAuthUser, next: b.NoAuthUser, secret: true},
		{name: "MQTT js_api_timeout", was: a.APITimeout, next: b.APITimeout},
		{name: "MQTT js_domain", was: a.Domain, next: b.Domain},
		{name: "MQTT reject_qos2_publish", was: a.RejectQoS2Publish, next: b.RejectQoS2Publish},
		{name: "MQTT downgrade_qos2_subscribe", was: a.DowngradeQoS2Subscribe, next: b.DowngradeQoS2Subscribe},
		{name: "MQTT TLS", was: a.TLS, next: b.TLS, line: reloaded("MQTT tls")},
		{name: "MQTT MaxQueued", was: a.MaxQueued, next: b.MaxQueued, line: reloaded("MQTT max_queued = %v", b.MaxQueued)},
		{name: "MQTT MaxAckPending", was: a.MaxAckPending, next: b.MaxAckPending, line: reloaded("MQTT max_ack_pending = %v", b.MaxAckPending)},
		{name: "MQTT MaxAckPendingBytes", was: a.MaxAckPendingBytes, next: b.MaxAckPendingBytes,
			line: reloaded("MQTT max_ack_pending_bytes = %v", b.MaxAckPendingBytes)},
		{name: "MQTT AckWait", was: a.AckWait, next: b.AckWait, line: reloaded("MQTT ack_wait = %v", b.AckWait)},
		{name: "MQTT StreamReplicas", was: a.Replicas, next: b.Replicas, line: reloaded("MQTT stream_replicas = %v", b.Replicas)},
		{name: "MQTT ConsumerInactiveThreshold", was: a.InactiveThreshold, next: b.InactiveThreshold,
			line: reloaded("MQTT consumer_inactive_threshold = %v", b.InactiveThreshold)},
	}
}
