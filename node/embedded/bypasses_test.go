package embedded

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
)

const openClusterRefusal = "could join through the cluster port"

func TestReloadOpensNoWayAroundLogins(t *testing.T) {
	const (
		users    = "authorization { user: app, password: p }\n"
		password = "authorization { user: r, password: r }"
	)
	cluster := func(login string) string {
		return fmt.Sprintf("cluster { name: c, listen: \"0.0.0.0:-1\"\n%s }\n", login)
	}
	s := newTestServer(t, true).start(cluster(""))
	refuse := func(text string) {
		t.Helper()
		was := s.weir.current.Load()
		s.write(text)
		if err := s.hangUp(); !strings.Contains(fmt.Sprint(err), openClusterRefusal) || s.weir.current.Load() != was {
			t.Fatalf("the reload of %q gives %v", text, err)
		}
	}

	refuse(cluster("") + users)
	s.connect()
	s.reload(cluster(password) + users)
	s.connect(nats.UserInfo("app", "p"))

	refuse(cluster("") + users)
	newTestServer(t, true).start(member("stranger", "", fmt.Sprintf(`"nats://127.0.0.1:%s"`, portOf(s))))
	s.await("user or password of the cluster are wrong", 1)

	s.reload(cluster("trusted_network: true") + users)
	s.await("Remote: stranger", 1)
	refuse(cluster("") + users)
}

func portOf(s *testServer) string {
	address := s.weir.host.ClusterAddr().String()
	return address[strings.LastIndexByte(address, ':')+1:]
}

func TestFlagsOpenNoWayAroundLogins(t *testing.T) {
	const protected = "cluster { authorization { user: r, password: r } }"
	for _, c := range []struct{ file, flags, want string }{
		{"", "--auth t --cluster nats://0.0.0.0:6222", "write the URL of --cluster as nats://USER:PASSWORD@HOST:PORT"},
		{"", "--user u --pass p --cluster nats://10.0.0.1:6222", openClusterRefusal},
		{protected, "--auth t --cluster nats://0.0.0.0:6222", "the URL of --cluster replaces this authorization"},
		{"", "--tlsverify --tlscert c.pem --tlskey k.pem", "--tlscacert"},
		{"", "--auth t --cluster nats://r:r@0.0.0.0:6222", "<nil>"},
		{"", "--auth t --cluster nats://127.0.0.1:6222", "<nil>"},
		{"cluster { trusted_network: true }", "--auth t --cluster nats://0.0.0.0:6222", "<nil>"},
	} {
		if err := checkOnly(&Options{Config: c.file, Flags: strings.Fields(c.flags)}); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%q with the file %q: %v, want %q", c.flags, c.file, err, c.want)
		}
	}
}

func TestClusterPortWithANameForLoopbackNeedsNoLogin(t *testing.T) {
	usual := lookupIP
	t.Cleanup(func() { lookupIP = usual })
	for address, want := range map[string]string{"127.0.1.1": "<nil>", "192.0.2.1": openClusterRefusal} {
		lookupIP = func(context.Context, string, string) ([]net.IP, error) { return []net.IP{net.ParseIP(address)}, nil }
		err := checkOnly(&Options{Flags: strings.Fields("--auth t --cluster nats://n1.invalid:6222")})
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("at %s: %v", address, err)
		}
	}
}

func TestProvidedTLSNeedsAnAuthorityToo(t *testing.T) {
	own := newAuthority(t).issue("server").settings
	provided := &tls.Config{Certificates: own.Certificates, ClientAuth: tls.RequireAndVerifyClientCert}
	if err := checkOnly(&Options{TLSConfig: provided}); !strings.Contains(fmt.Sprint(err), "ClientCAs") {
		t.Errorf("without an authority: %v", err)
	}

	provided.ClientCAs = own.RootCAs
	if err := checkOnly(&Options{TLSConfig: provided}); err != nil {
		t.Errorf("with an authority: %v", err)
	}
	if err := checkOnly(&Options{TLSConfig: provided, Config: "allow_non_tls: true"}); !strings.Contains(fmt.Sprint(err), "only login") {
		t.Errorf("with allow_non_tls: %v", err)
	}
}

func TestCheckAndStartReportEveryRefusal(t *testing.T) {
	const missing = "tls { cert_file: absent.pem, key_file: absent.pem }"
	for _, lines := range [][]string{
		{
			"max_payloat: 1",
			"allow_non_tls: true",
			"tls { verify: true, cert_file: c.pem, key_file: k.pem }",
			`cluster { listen: "0.0.0.0:-1" }`,
		},
		{missing, "websocket { port: -1, " + missing + " }", `cluster { listen: "127.0.0.1:-1", ` + missing + " }"},
	} {
		o := Options{Config: strings.Join(lines, "\n") + "\njetstream: off"}
		_, _, checked := Check(o)
		_, started := Start(t.Context(), o)
		for _, err := range []error{checked, started} {
			for i := range lines {
				if at := fmt.Sprintf("Options.Config:%d:", i+1); strings.Count(fmt.Sprint(err), at) != 1 {
					t.Errorf("no refusal of %q in:\n%v", lines[i], err)
				}
			}
		}
	}
}
