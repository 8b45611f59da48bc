package embedded

import (
	"cmp"
	"net"
	"os"
	"runtime"
	"strconv"

	"github.com/nats-io/nkeys"

	"weir/model/rules"
	"weir/node"
	"weir/node/auth"
	"weir/node/config"
	"weir/node/embedded/release"
	"weir/node/embedded/translate"
	"weir/node/engine"
	"weir/node/event"
	"weir/node/host/sysinfo"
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
		Limits:        translate.ClientLimits(&s.Config),
		Protection:    protection(&s.Config),
		WebSockets:    webSocketEndpoint(&s.Config),
		MQTT:          translate.MQTT(&s.Config),
		LeafNodes:     translate.LeafNodes(&s.Config),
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
	return translate.JetStream(j, dir)
}

// accounts returns the accounts of the operators, or else those of the configuration.
func accounts(s *settings) []engine.Account {
	if s.trust != nil {
		return trustedAccounts(s.listedTrust().Accounts...)
	}
	return translate.Accounts(&s.Config)
}

const systemPasswordVariable = "WEIR_SYSTEM_PASSWORD"

// systemLogin returns the user of the system account that the environment defines, or nil. A user in the configuration would make the
// server refuse the made-up credentials that it has ignored so far. An option would keep an earlier release from starting with the same
// file, as pods do during a rollout.
func systemLogin(c *config.Config) *auth.User {
	password := os.Getenv(systemPasswordVariable)
	if password == "" || c.SystemAccount == "" {
		return nil
	}
	return &auth.User{Name: "admin", Password: password, Account: c.SystemAccount}
}

// authConfig returns all ways to log in.
func authConfig(s *settings) auth.Config {
	c := &s.Config
	if s.trust != nil {
		return auth.Config{Trust: s.admittingTrust()}
	}
	a := translate.Users(c)
	a.SystemLogin = systemLogin(c)
	a.LeafNodes, a.MapLeafNodes = translate.LeafUsers(c), c.LeafNodes.Port != 0 && c.LeafNodes.TLS != nil && c.LeafNodes.TLS.VerifyAndMap
	a.VerifyMQTT, a.VerifyLeafNodes = c.MQTT.TLS.Verifies(), c.LeafNodes.TLS.Verifies()
	a.Callout, a.Zone = translate.Callout(c), zone
	return a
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
