package embedded

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"weir/node/config"
	"weir/node/embedded/translate"
)

// TestRouteToTheServerItselfIsNotExpected counts the servers that found a catalog together.
func TestRouteToTheServerItselfIsNotExpected(t *testing.T) {
	for routes, want := range map[string]int{
		"": 1, "nats://127.0.0.1:6222": 1, "nats://localhost:6222,nats://127.0.0.1:6223,nats://127.0.0.1:6224": 3,
		"nats://198.51.100.1:6222,nats://198.51.100.2:6222": 3,
	} {
		list, err := config.ParseRoutes(routes)
		if err != nil {
			t.Fatal(err)
		}
		c := config.Default()
		c.Cluster.Port, c.Cluster.Routes = 6222, list
		if got := clusterConfig(&c); got.Expected != want || got.Name != unnamedCluster {
			t.Errorf("%q expects %d servers in %q, want %d", routes, got.Expected, got.Name, want)
		}
	}
}

// TestServersOnOneMachineAreExpected has servers share a port on different addresses. Each would otherwise found a catalog of its own.
func TestServersOnOneMachineAreExpected(t *testing.T) {
	c := config.Default()
	c.Cluster.Host, c.Cluster.Port = "127.0.0.1", 6222
	c.Cluster.Routes = []config.Route{{Address: "localhost:6222"}, {Address: "127.0.0.2:6222"}, {Address: "127.0.0.3:6222"}}
	if got := clusterConfig(&c).Expected; got != 3 {
		t.Errorf("%d servers are expected", got)
	}
}

// The name server answers nobody. A lookup that began only after another had given up would have no time left.
func TestRoutesAreLookedUpTogetherAndNotForEver(t *testing.T) {
	resolve := lookupIP
	defer func() { lookupIP = resolve }()
	lookupIP = func(ctx context.Context, _, name string) ([]net.IP, error) {
		if ctx.Err() != nil {
			t.Errorf("%s is looked up after another name has timed out", name)
		}
		<-ctx.Done()
		return nil, ctx.Err()
	}

	synctest.Test(t, func(t *testing.T) {
		k := config.Cluster{Port: 6222, Routes: []config.Route{{Address: "n1:6222"}, {Address: "n2:6222"}, {Address: "n3:6222"}}}
		began := time.Now()
		if others := routesToOthers(&k); others != 3 || time.Since(began) != lookupWait {
			t.Errorf("%d routes count after %v, want 3 after %v", others, time.Since(began), lookupWait)
		}
	})
}

func TestAdvertisedAddressesGetTheListeningPort(t *testing.T) {
	for address, want := range map[string]string{
		"[::1]": "[::1]:7", "::1": "[::1]:7", "[::1]:9": "[::1]:9", "[::1]:0": "[::1]:7", "h": "h:7", "h:9": "h:9", "h:-1": "h:7",
	} {
		c := config.Default()
		c.Port, c.Cluster.Port, c.WebSocket.Port, c.LeafNodes.Port = 7, 7, 7, 7
		c.ClientAdvertise, c.Cluster.Advertise, c.WebSocket.Advertise, c.LeafNodes.Advertise = address, address, address, address
		routes, err := hostCluster(&c)
		if err != nil {
			t.Fatal(err)
		}
		urls, leaf := clusterConfig(&c), translate.LeafNodes(&c)
		for i, got := range []string{routes.Advertise, urls.ClientURLs[0], urls.WebURLs[0], net.JoinHostPort(leaf.Host, strconv.Itoa(leaf.Port))} {
			if got != want {
				t.Errorf("listener %d advertises %q as %q, want %q", i, address, got, want)
			}
		}
	}
}

func TestWithoutClusterThereIsNone(t *testing.T) {
	c := config.Default()
	c.ServerTags = []string{"a"}
	if k := clusterConfig(&c); k.Name != "" || k.Expected != 0 || len(k.Tags) != 1 {
		t.Errorf("the engine gets %+v", k)
	}
	if h, err := hostCluster(&c); h != nil || err != nil {
		t.Errorf("the host gets %+v, %v", h, err)
	}
}

func TestClusterOfTheConfigurationReachesTheHost(t *testing.T) {
	c := config.Default()
	c.ClientAdvertise = "clients.example.org"
	c.Cluster = config.Cluster{
		Name: "C", Port: -1, Advertise: "servers.example.org", Routes: []config.Route{{Address: "h:1", User: "u", Password: "p"}},
		User: "a", Password: "b", TimeoutNanos: 3e9, WriteDeadlineNanos: 5e9, ConnectRetries: 7,
	}
	h, err := hostCluster(&c)
	if err != nil {
		t.Fatal(err)
	}
	if h.Listen != "0.0.0.0:0" || h.Advertise != "servers.example.org:-1" || h.Routes[0].Password != "p" || h.User != "a" || h.Password != "b" ||
		h.Timeout != 3*time.Second || h.WriteDeadline != 5*time.Second || h.Retries != 7 || h.ServerTLS != nil {
		t.Errorf("the host gets %+v", h)
	}
	k := clusterConfig(&c)
	if k.Name != "C" || k.User != "a" || len(k.ClientURLs) != 1 || k.ClientURLs[0] != "clients.example.org:4222" {
		t.Errorf("the engine gets %+v", k)
	}
	c.Cluster.NoAdvertise = true
	if k := clusterConfig(&c); len(k.ClientURLs) != 0 {
		t.Errorf("addresses for clients are told although they are not to be: %v", k.ClientURLs)
	}
}

func TestFilesOfTLSAreChecked(t *testing.T) {
	dir := t.TempDir()
	good := writePair(t, dir)
	for name, change := range map[string]func(*config.TLS){
		"":                                 func(*config.TLS) {},
		"error parsing X509 certificate":   func(c *config.TLS) { c.CertFile = filepath.Join(dir, "none.pem") },
		"error parsing X509":               func(c *config.TLS) { c.KeyFile = c.CertFile },
		"authorities of certificates":      func(c *config.TLS) { c.CAFile = filepath.Join(dir, "none.pem") },
		"failed to parse root certificate": func(c *config.TLS) { c.CAFile = c.KeyFile },
	} {
		k := *good
		change(&k)
		server, client, err := clusterTLS(&k)
		if name == "" {
			if err != nil || server.ClientAuth != tls.RequireAndVerifyClientCert || client.InsecureSkipVerify || client.MinVersion != tls.VersionTLS13 {
				t.Errorf("good files give %+v, %+v, %v", server, client, err)
			}
			continue
		}
		if err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("got %v, want %q", err, name)
		}
	}
}

func writePair(t *testing.T, dir string) *config.TLS {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour)}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	c := &config.TLS{CertFile: filepath.Join(dir, "cert.pem"), KeyFile: filepath.Join(dir, "key.pem"), MinVersion: "1.3"}
	c.CAFile = c.CertFile
	for name, block := range map[string]*pem.Block{
		c.CertFile: {Type: "CERTIFICATE", Bytes: certificate}, c.KeyFile: {Type: "PRIVATE KEY", Bytes: secret},
	} {
		if err := os.WriteFile(name, pem.EncodeToMemory(block), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return c
}
