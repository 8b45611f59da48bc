package config

import (
	"cmp"
	"strings"
	"time"
)

// authTimeoutSpareNanos is the minimum time for authentication after a TLS handshake.
const authTimeoutSpareNanos = int64(time.Second)

// Complete fills in defaults, including those that depend on other options. Call it after files and flags have been applied, and before
// Check.
func (c *Config) Complete() {
	c.completeZeros()
	c.completeMQTT()
	c.completeHosts()
	c.Monitoring.BasePath = strings.TrimRight(c.Monitoring.BasePath, "/") // the paths below it begin with one
	if c.Authorization.TimeoutNanos != 0 {
		return
	}
	c.Authorization.TimeoutNanos = DefaultAuthTimeoutNanos
	if c.TLS != nil {
		c.Authorization.TimeoutNanos = c.TLS.TimeoutNanos + authTimeoutSpareNanos
	}
}

// completeZeros replaces zero with the default for options that must be positive, as nats-server does.
func (c *Config) completeZeros() {
	usual := Default()
	c.Port = cmp.Or(c.Port, usual.Port)
	c.MaxControlLineBytes = cmp.Or(c.MaxControlLineBytes, usual.MaxControlLineBytes)
	c.MaxPayloadBytes = cmp.Or(c.MaxPayloadBytes, usual.MaxPayloadBytes)
	c.MaxPendingBytes = cmp.Or(c.MaxPendingBytes, usual.MaxPendingBytes)
	c.MaxClosedClients = cmp.Or(c.MaxClosedClients, usual.MaxClosedClients)
	c.PingIntervalNanos = cmp.Or(c.PingIntervalNanos, usual.PingIntervalNanos)
	c.PingMax = cmp.Or(c.PingMax, usual.PingMax)
	c.WriteDeadlineNanos = cmp.Or(c.WriteDeadlineNanos, usual.WriteDeadlineNanos)
	c.LameDuckGraceNanos = cmp.Or(c.LameDuckGraceNanos, usual.LameDuckGraceNanos)
	c.WebSocket.HandshakeTimeoutNanos = cmp.Or(c.WebSocket.HandshakeTimeoutNanos, usual.WebSocket.HandshakeTimeoutNanos)
}
