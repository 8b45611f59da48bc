package embedded

import (
	"cmp"
	"math"
	"net"
	"os"
	"runtime"
	"strconv"
	"time"

	"github.com/nats-io/nkeys"

	"weir/model/jsapi"
	"weir/model/rules"
	"weir/node"
	"weir/node/auth"
	"weir/node/config"
	"weir/node/embedded/release"
	"weir/node/engine"
	"weir/node/event"
	"weir/node/host/sysinfo"
	"weir/node/jetstream"
	"weir/node/storage"
	"weir/spec/ident"
)

// identity identifies a process, independently of its configuration.
type identity struct {
	id     string
	key    nkeys.KeyPair // id is its public key
	boot   uint64
	server ident.Server // of the data directory, or of the process without one
}

// nodeConfig translates the configuration into that of a node. The listening port is set by the host.
func nodeConfig(s *settings, self identity) (node.Config, error) {
	authenticator, err := auth.New(authConfig(s))
	if err != nil {
		return node.Config{}, err
	}
	name := s.ServerName
	if name == "" {
		name = self.id
	}
	c := node.Config{Engine: engine.Config{
		ServerID:      self.id,
		ServerName:    name,
		Host:          s.Host,
		Port:          max(s.Port, 0),
		GoVersion:     runtime.Version(),
		Release:       release.Name(),
		HoldVersion:   rules.Version(s.HoldVersion),
		Auth:          authenticator,
		Accounts:      accounts(s),
		Limits:        clientLimits(&s.Config),
		Protection:    protection(&s.Config),
		WebSockets:    webSocketEndpoint(&s.Config),
		MQTT:          mqttEngineConfig(&s.Config),
		LeafNodes:     leafEngineConfig(&s.Config),
		Linked:        leafEnabled(&s.Config),
		Claims:        resolves(&s.Config),
		SystemAccount: s.SystemAccount,
		Shared:        s.shared(),
		Metadata:      s.ServerMetadata,
		MemoryBytes:   sysinfo.MemoryBudget(),
		Boot:          self.boot,
		Server:        self.server,
		Cluster:       clusterConfig(&s.Config),
	}}
	c.Engine.NoSystemAccount = s.SystemAccount == "" && !s.JetStream.Enabled // JetStream has one in any case, as in nats-server
	c.Engine.AdvertiseHost, c.Engine.AdvertisePort = config.SplitAdvertised(s.ClientAdvertise)
	if s.JetStream.Enabled {
		c.VolumeBytes = volumeBytes(&s.JetStream, s.dataDir)
		c.Engine.JetStream = jetStream(&s.JetStream, s.dataDir)
		c.Storage.Encryption = encryption(&s.Config)
	}
	return c, nil
}

// clientLimits bounds what clients may do.
func clientLimits(c *config.Config) engine.Limits {
	return engine.Limits{
		ControlLineBytes:  c.MaxControlLineBytes,
		ConnectLineBytes:  c.MaxConnectLineBytes,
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

// advertised completes an address that may lack its port.
func advertised(address string, listening int) string {
	name, port := config.SplitAdvertised(address)
	return net.JoinHostPort(name, strconv.Itoa(cmp.Or(port, listening)))
}

// volumeBytes returns the space that the data directory should fit into. A quota on the volume may show only in max_file_store.
func volumeBytes(j *config.JetStream, dir string) int64 {
	most := int64(node.VolumeBytesAmple)
	if j.MaxFileBytes > 0 {
		most = min(most, j.MaxFileBytes)
	}
	return sysinfo.VolumeBytes(dir, most)
}

func jetStream(j *config.JetStream, dir string) engine.JetStream {
	if j.MaxMemoryBytes == config.Dynamic {
		j.MaxMemoryBytes = sysinfo.MemoryLimit()
	}
	if j.MaxFileBytes == config.Dynamic {
		j.MaxFileBytes = sysinfo.DiskLimit(dir)
	}
	return engine.JetStream{
		Enabled:  true,
		StoreDir: dir,
		Strict:   j.Strict,
		Domain:   j.Domain,

		UniqueTag: j.UniqueTag, ReadLease: j.ReadLease, ScopedReplies: j.ScopedReplies, RequestQueue: j.RequestQueue(),
		Limits: jsapi.Limits{
			DuplicateWindow:     time.Duration(j.Limits.DuplicateWindowNanos),
			ServerMaxAckPending: int(max(j.Limits.MaxAckPending, 0)),
			MaxHAAssets:         int(max(j.Limits.MaxHAAssets, 0)),
			MaxRequestBatch:     int(max(j.Limits.MaxRequestBatch, 0)),
			MaxConsumers:        int(j.Limits.MaxConsumers),
			ServerMaxMemory:     max(j.MaxMemoryBytes, jsapi.NoCapacity),
			ServerMaxStore:      max(j.MaxFileBytes, jsapi.NoCapacity),
			Account:             jsapi.Unlimited(),
		},
		Batches: jetstream.BatchLimits{
			PerStream: int(j.Limits.BatchesPerStream), Total: int(j.Limits.Batches), Messages: int(j.Limits.BatchMessages),
			IdleNanos: j.Limits.BatchTimeoutNanos,
		},
		SyncIntervalNanos: j.SyncIntervalNanos,
	}
}

// accounts translates the accounts, and what each may store. As long as none but the system account is configured, all
// clients share one that may use everything.
func accounts(s *settings) []engine.Account {
	c := &s.Config
	if s.trust != nil {
		return trustedAccounts(s.listedTrust().Accounts...)
	}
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

// systemLogin returns the user of the system account that the environment defines, or nil. A user in the configuration would make the
// server refuse the made-up credentials that it has ignored so far. An option would keep an earlier release from starting with the same
// file, as pods do during a rollout.
func systemLogin(c *config.Config) *auth.User {
	password := os.Getenv("WEIR_SYSTEM_PASSWORD")
	if password == "" || c.SystemAccount == "" {
		return nil
	}
	return &auth.User{Name: "admin", Password: password, Account: c.SystemAccount}
}

// authConfig collects all users of all accounts.
func authConfig(s *settings) auth.Config {
	c := &s.Config
	if s.trust != nil {
		return auth.Config{Trust: s.admittingTrust()}
	}
	a := auth.Config{
		Token: c.Authorization.Token, NoAuthUser: c.NoAuthUser, Open: c.OnlySystemHasUsers(), MapCertificates: c.TLS != nil && c.TLS.VerifyAndMap,
		SystemLogin: systemLogin(c),
	}
	if c.Authorization.User != "" || c.Authorization.Password != "" {
		a.Users = append(a.Users, auth.User{
			Name: c.Authorization.User, Password: c.Authorization.Password, Permissions: permissions(c.Authorization.Permissions),
		})
	}
	add := func(users []config.User, account string, limits *auth.Limits) {
		for i := range users {
			u := &users[i]
			a.Users = append(a.Users, auth.User{
				Name: u.Name, Password: u.Password, Account: account, Permissions: permissions(u.Permissions),
				ConnTypes: u.ConnectionTypes, Nkey: u.Nkey, Limits: limits,
			})
		}
	}
	add(c.Authorization.Users, config.GlobalAccount, nil)
	a.AccountDefaults = make(map[string]*auth.Permissions, len(c.Accounts))
	for _, account := range c.Accounts {
		a.AccountDefaults[account.Name] = permissions(account.Permissions)
		add(account.Users, account.Name, memberLimits(account.Limits))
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
	a.LeafNodes, a.MapLeafNodes = leafUsers(c), c.LeafNodes.Port != 0 && c.LeafNodes.TLS != nil && c.LeafNodes.TLS.VerifyAndMap
	a.VerifyMQTT, a.VerifyLeafNodes = c.MQTT.TLS.Verifies(), c.LeafNodes.TLS.Verifies()
	a.Callout, a.Zone = calloutConfig(c), zone
	a.DefaultPermissions = permissions(c.Authorization.Permissions)
	return a
}

// memberLimits translates the limits of an account.
func memberLimits(l *config.AccountLimits) *auth.Limits {
	if l == nil {
		return nil
	}
	return &auth.Limits{Connections: l.MaxConnections, Subscriptions: l.MaxSubscriptions, PayloadBytes: l.MaxPayloadBytes}
}

// permissions translates permissions, whose patterns have been checked with the configuration.
func permissions(p *config.Permissions) *auth.Permissions {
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

// protection returns the TLS requirements announced in INFO.
func protection(c *config.Config) event.TLSPolicy {
	if c.TLS == nil {
		return event.TLSPolicy{}
	}
	return event.TLSPolicy{Required: !c.AllowNonTLS, Available: c.AllowNonTLS, Verify: c.TLS.Verify}
}

// encryption returns the keys of the data directory.
func encryption(c *config.Config) storage.Encryption {
	return storage.Encryption{Key: c.JetStream.Key, PreviousKey: c.JetStream.PreviousKey, Cipher: c.JetStream.Cipher}
}
