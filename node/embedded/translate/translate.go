// Package translate turns the options of a configuration into the settings of an engine, as far as that needs nothing from the machine. Real
// servers and those of package weirtest share it, so that a test applies a configuration as production does.
package translate

import (
	"math"
	"time"

	"weir/model/jsapi"
	"weir/node/auth"
	"weir/node/config"
	"weir/node/engine"
	"weir/node/event"
	"weir/node/jetstream"
)

// ClientLimits bounds what clients may do.
func ClientLimits(c *config.Config) engine.Limits {
	return engine.Limits{
		ControlLineBytes:  c.MaxControlLineBytes,
		ConnectLineBytes:  c.ConnectLineBytes(),
		PayloadBytes:      c.MaxPayloadBytes,
		PendingBytes:      int(min(c.MaxPendingBytes, math.MaxInt)),
		Connections:       max(c.MaxConnections, 0),
		Subscriptions:     max(c.MaxSubscriptions, 0),
		SubTokens:         c.MaxSubTokens,
		PingIntervalNanos: c.PingIntervalNanos,
		PingsOut:          c.PingMax,
		NoHeaders:         c.NoHeaderSupport,
		AuthTimeoutNanos:  c.Authorization.TimeoutNanos,
	}
}

// Reload returns the limits and protocol settings that a reload gives to an engine with these accounts. It leaves out the users.
func Reload(c *config.Config, accounts []engine.Account) event.Reload {
	limits := ClientLimits(c)
	r := event.Reload{
		ControlLineBytes: limits.ControlLineBytes, ConnectLineBytes: limits.ConnectLineBytes, PayloadBytes: limits.PayloadBytes,
		PendingBytes: limits.PendingBytes, Connections: limits.Connections, Subscriptions: limits.Subscriptions, SubTokens: limits.SubTokens,
		PingIntervalNanos: limits.PingIntervalNanos, PingsOut: limits.PingsOut, AuthTimeoutNanos: limits.AuthTimeoutNanos,
		LeafNodes: LeafNodes(c), MQTT: MQTT(c), Storage: map[string]*jsapi.AccountLimits{},
	}
	for _, a := range accounts {
		if a.JetStream != nil {
			r.Storage[a.Name] = a.JetStream
		}
	}
	return r
}

// JetStream translates the jetstream block. A capacity that is still config.Dynamic is unlimited.
func JetStream(j *config.JetStream, dir string) engine.JetStream {
	return engine.JetStream{
		Enabled:  true,
		StoreDir: dir,
		Strict:   j.Strict,
		Domain:   j.Domain,

		UniqueTag: j.UniqueTag, ReadLease: j.ReadLease, ScopedReplies: j.ScopedReplies, RequestQueue: j.RequestQueue(),
		Encrypted: j.Key != "",
		Limits: jsapi.Limits{
			DuplicateWindow:     time.Duration(j.Limits.DuplicateWindowNanos),
			ServerMaxAckPending: int(max(j.Limits.MaxAckPending, 0)),
			MaxHAAssets:         int(max(j.Limits.MaxHAAssets, 0)),
			MaxRequestBatch:     int(max(j.Limits.MaxRequestBatch, 0)),
			MaxConsumers:        int(j.Limits.MaxConsumers),
			ServerMaxMemory:     capacity(j.MaxMemoryBytes),
			ServerMaxStore:      capacity(j.MaxFileBytes),
			Account:             jsapi.Unlimited(),
		},
		Batches: jetstream.BatchLimits{
			PerStream: int(j.Limits.BatchesPerStream), Total: int(j.Limits.Batches), Messages: int(j.Limits.BatchMessages),
			IdleNanos: j.Limits.BatchTimeoutNanos,
		},
		SyncIntervalNanos: j.SyncIntervalNanos,
	}
}

func capacity(bytes int64) int64 {
	if bytes == config.Dynamic {
		return 0
	}
	return max(bytes, jsapi.NoCapacity)
}

// Accounts translates the accounts, and what each may store. As long as none but the system account is configured, all
// clients share one that may use everything.
func Accounts(c *config.Config) []engine.Account {
	var all []engine.Account
	for _, a := range c.Accounts {
		made := engine.Account{Name: a.Name}
		if j := a.JetStream; j != nil {
			made.JetStream = &jsapi.AccountLimits{
				MaxMemory: j.MaxMemoryBytes, MaxStore: j.MaxFileBytes, MaxStreams: int(j.MaxStreams),
				MaxConsumers: int(j.MaxConsumers), MaxAckPending: int(j.MaxAckPending),
				MemoryMaxStreamBytes: j.MemoryMaxStreamBytes, StoreMaxStreamBytes: j.FileMaxStreamBytes,
				MaxBytesRequired: j.MaxBytesRequired,
			}
		}
		all = append(all, made)
	}
	if len(all) == 1 && all[0].Name == c.SystemAccount {
		return nil
	}
	return all
}

// Users collects the users of all accounts, and how NATS, WebSocket and MQTT clients log in.
func Users(c *config.Config) auth.Config {
	a := auth.Config{
		Token: c.Authorization.Token, NoAuthUser: c.NoAuthUser, Open: c.OnlySystemHasUsers(), MapCertificates: c.TLS != nil && c.TLS.VerifyAndMap,
		DefaultPermissions: Permissions(c.Authorization.Permissions),
	}
	if c.Authorization.User != "" || c.Authorization.Password != "" {
		a.Users = append(a.Users, auth.User{
			Name: c.Authorization.User, Password: c.Authorization.Password, Permissions: Permissions(c.Authorization.Permissions),
		})
	}
	add := func(users []config.User, account string, limits *auth.Limits) {
		for i := range users {
			u := &users[i]
			a.Users = append(a.Users, auth.User{
				Name: u.Name, Password: u.Password, Account: account, Permissions: Permissions(u.Permissions),
				ConnTypes: u.ConnectionTypes, Nkey: u.Nkey, Limits: limits,
			})
		}
	}
	add(c.Authorization.Users, config.GlobalAccount, nil)
	a.AccountDefaults = make(map[string]*auth.Permissions, len(c.Accounts))
	for _, account := range c.Accounts {
		a.AccountDefaults[account.Name] = Permissions(account.Permissions)
		add(account.Users, account.Name, MemberLimits(account.Limits))
	}
	w := &c.WebSocket
	a.NoWebSocketCertificates = w.Port == 0 || w.TLS == nil || !w.TLS.Verify && !w.TLS.VerifyOptional
	if w.Port != 0 {
		a.MapWebSockets = w.TLS != nil && w.TLS.VerifyAndMap
		if w.Overrides() {
			a.WebSockets = &auth.Override{User: w.User, Password: w.Password, Token: w.Token, NoAuthUser: w.NoAuthUser}
		}
	}
	a.MapMQTT = c.MQTT.MapsCertificates()
	if m := &c.MQTT; m.Overrides() {
		a.MQTT = &auth.Override{User: m.User, Password: m.Password, Token: m.Token, NoAuthUser: m.NoAuthUser}
	}
	return a
}

// MemberLimits translates the limits of an account.
func MemberLimits(l *config.AccountLimits) *auth.Limits {
	if l == nil {
		return nil
	}
	return &auth.Limits{Connections: l.MaxConnections, Subscriptions: l.MaxSubscriptions, PayloadBytes: l.MaxPayloadBytes}
}

// Permissions translates permissions, whose patterns have been checked with the configuration.
func Permissions(p *config.Permissions) *auth.Permissions {
	if p == nil {
		return nil
	}
	c := auth.PermissionsConfig{
		Publish:    auth.Rules{Allow: p.Publish.Allow, Deny: p.Publish.Deny},
		Subscribe:  auth.Rules{Allow: p.Subscribe.Allow, Deny: p.Subscribe.Deny},
		CheckReads: p.CheckReads,
	}
	if p.Responses != nil {
		c.Responses = &auth.Responses{Max: p.Responses.Max, ExpiresNanos: p.Responses.ExpiresNanos}
	}
	made, err := auth.NewPermissions(c)
	if err != nil {
		panic("checked permissions are refused: " + err.Error())
	}
	return made
}

// MQTT translates the mqtt block for the engine.
func MQTT(c *config.Config) event.MQTT {
	m := &c.MQTT
	if m.Port == 0 {
		return event.MQTT{}
	}
	return event.MQTT{
		AuthTimeout: m.AuthTimeout, Timeout: m.APITimeout, Replicas: m.Replicas, MaxAckPending: m.MaxAckPending, MaxQueued: m.MaxQueued,
		InactiveThreshold: m.InactiveThreshold, RejectQoS2: m.RejectQoS2Publish, DowngradeQoS2: m.DowngradeQoS2Subscribe, AckWait: m.AckWait,
		MaxAckPendingBytes: m.MaxAckPendingBytes,
	}
}
