package tcp

import (
	"context"
	"crypto/x509"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestResolve(t *testing.T) {
	for ips, want := range map[string]string{
		"127.0.0.1":               "[hub:1]",
		"::1 127.0.0.1":           "[hub:1]",
		"127.0.0.1 127.0.0.2":     "[127.0.0.1:1 127.0.0.2:1]",
		"127.0.0.1 127.0.0.2 ::1": "[127.0.0.1:1 127.0.0.2:1 [::1]:1]",
	} {
		lookup := func(context.Context, string, string) (found []net.IP, _ error) {
			for ip := range strings.FieldsSeq(ips) {
				found = append(found, net.ParseIP(ip))
			}
			return found, nil
		}

		var firsts []string
		for range 200 {
			addresses, err := Resolve(t.Context(), lookup, "hub:1", time.Minute)
			if err != nil || fmt.Sprint(slices.Sorted(slices.Values(addresses))) != want {
				t.Fatalf("%s: %v, %v, want %s", ips, addresses, err, want)
			}
			firsts = append(firsts, addresses[0])
		}
		slices.Sort(firsts)
		if got := fmt.Sprint(slices.Compact(firsts)); got != want {
			t.Errorf("%s: only %s come first", ips, got)
		}
	}
}

func TestWithServerName(t *testing.T) {
	configured := []string{"a:1", "127.0.0.1:1", "b:1"}
	for _, c := range []struct {
		address, certified, tried string
		accepted                  bool
	}{
		{"127.0.0.2:1", "a", "[a]", true},
		{"127.0.0.2:1", "b", "[a b]", true},
		{"127.0.0.2:1", "127.0.0.2", "[a 127.0.0.2]", true},
		{"127.0.0.2:1", "127.0.0.1", "[a]", false},
		{"127.0.0.2:1", "stranger", "[a]", false},
		{"127.0.0.1:1", "127.0.0.1", "[127.0.0.1]", true},
		{"127.0.0.1:1", "a", "[127.0.0.1 a]", true},
		{"b:1", "a", "[b]", false},
	} {
		certificate := &x509.Certificate{DNSNames: []string{c.certified}, IPAddresses: []net.IP{net.ParseIP(c.certified)}}
		var tried []string
		err := WithServerName(c.address, configured, func(name string) error {
			tried = append(tried, name)
			return certificate.VerifyHostname(name)
		})
		if (err == nil) != c.accepted || fmt.Sprint(tried) != c.tried {
			t.Errorf("%+v: tried %v: %v", c, tried, err)
		}
	}
}
