//go:build unix

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"
)

// TestTiersOfAccounts has an account that may have 1,000 bytes in streams with one replica, and none in others.
func TestTiersOfAccounts(t *testing.T) {
	operator, system, acme := newIdentity(t, nkeys.CreateOperator), newIdentity(t, nkeys.CreateAccount), newIdentity(t, nkeys.CreateAccount)
	tenant := jwt.NewAccountClaims(acme.public)
	tenant.Limits.JetStreamTieredLimits["R1"] = jwt.JetStreamLimits{DiskStorage: 1000, Streams: -1, Consumer: -1}
	file := filepath.Join(t.TempDir(), "a.conf")
	text := fmt.Sprintf("trusted_keys: %s\nsystem_account: %s\nresolver: MEMORY\nresolver_preload: { %s: %s, %s: %s }\n", operator.public, system.public,
		system.public, operator.signs(t, jwt.NewAccountClaims(system.public)), acme.public, operator.signs(t, tenant))
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	s := startServer(t, t.TempDir(), "-c", file)
	joe, _, _ := acme.user(t, nobody)
	js, err := s.connect(joe).JetStream(nats.MaxWait(patience))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := js.AddStream(&nats.StreamConfig{Name: "A", Subjects: []string{"a"}}); err != nil {
		t.Fatal(err)
	}
	if _, err := js.AddStream(&nats.StreamConfig{Name: "B", Subjects: []string{"b"}, Replicas: 3}); err == nil || !strings.Contains(err.Error(), "no JetStream default or applicable tiered limit present") {
		t.Errorf("a stream without a tier: %v", err)
	}
	if _, err := js.Publish("a", make([]byte, 600)); err != nil {
		t.Fatal(err)
	}
	if _, err := js.Publish("a", make([]byte, 600)); err == nil || !strings.Contains(err.Error(), "resource limits exceeded for account") {
		t.Errorf("more than the tier allows: %v", err)
	}
	info, err := js.AccountInfo()
	if err != nil {
		t.Fatal(err)
	}
	if tier := info.Tiers["R1"]; tier.Limits.MaxStore != 1000 || tier.Store < 600 || tier.Streams != 1 || info.Limits.MaxStore != 0 {
		t.Errorf("the account is told %+v", info)
	}
}
