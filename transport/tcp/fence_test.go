package tcp

import (
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func endAt(ip string) net.Addr {
	return net.TCPAddrFromAddrPort(netip.AddrPortFrom(netip.MustParseAddr(ip), 4222))
}

func TestOnlyTheAddressesOfThisMachineAreItsOwn(t *testing.T) {
	for _, c := range []struct {
		local, remote string
		own           bool
	}{
		{"127.0.0.1", "127.0.0.1", true},
		{"127.0.0.2", "127.0.0.1", true},
		{"::1", "::1", true},
		{"::ffff:127.0.0.1", "::ffff:127.0.0.1", true},
		{"203.0.113.1", "203.0.113.1", true},
		{"2001:db8::1", "2001:db8::1", true},
		{"fe80::1%a", "fe80::1%a", true},
		{"203.0.113.1", "203.0.113.2", false},
		{"::ffff:203.0.113.1", "::ffff:203.0.113.2", false},
		{"127.0.0.1", "203.0.113.2", false}, // forwarded to loopback by the kernel
		{"2001:db8::1", "2001:db8::2", false},
		{"fe80::2%a", "fe80::1%a", false},
	} {
		if got := FromOwnMachine(endAt(c.local), endAt(c.remote)); got != c.own {
			t.Errorf("from %s to %s: own is %v", c.remote, c.local, got)
		}
	}

	addresses, err := net.InterfaceAddrs()
	if err != nil {
		t.Fatal(err)
	}
	for _, a := range addresses {
		ip := a.(*net.IPNet).IP
		if got := FromOwnMachine(endAt("203.0.113.1"), endAt(ip.String())); got == ip.IsLinkLocalUnicast() {
			t.Errorf("from %v to another address of this machine: own is %v", ip, got)
		}
	}
}

func TestAFenceLogsAtABoundedRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var text strings.Builder
		log, fence := slog.New(slog.NewTextHandler(&text, nil)), &Fence{Refusal: "closed"}
		for range 1000 {
			fence.Report(log, endAt("203.0.113.2"))
		}
		time.Sleep(fenceReportEach)
		fence.Report(log, endAt("203.0.113.3"))

		lines := strings.Split(strings.TrimSpace(text.String()), "\n")
		if len(lines) != 2 || !strings.Contains(lines[0], "203.0.113.2:4222: closed") || !strings.Contains(lines[1], "999 more") {
			t.Errorf("the log has %q", lines)
		}
	})
}
