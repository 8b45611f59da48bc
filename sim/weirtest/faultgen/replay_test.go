package faultgen_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"pgregory.net/rapid"

	"weir/sim/weirtest"
	"weir/sim/weirtest/faultgen"
)

func wantInOutput(t *testing.T, out string, wanted ...string) {
	t.Helper()
	for _, want := range wanted {
		if !strings.Contains(strings.Join(strings.Fields(out), " "), want) {
			t.Errorf("the output lacks %q:\n%s", want, out)
		}
	}
}

func TestCheckPrintsATestThatKeepsTheCounterexample(t *testing.T) {
	wantInOutput(t, failingCheck(t, func(n int) bool { return n >= 7 }),
		`package faultgen_test import ( "testing" "weir/sim/weirtest" "weir/sim/weirtest/faultgen" )`,
		"func "+t.Name()+"Counterexample(t *testing.T) { faultgen.Replay(t, "+t.Name()+
			`, faultgen.Case{ Seed: 0, Input: map[string]any{"n": 7}, Faults: weirtest.Schedule{}, }) }`)
}

func TestReplayRunsOnlyItsCaseWithItsSeedInVirtualTime(t *testing.T) {
	var want, got []string
	describe := func(c *weirtest.Cluster) string { return fmt.Sprint(time.Now().Year(), c.RandomFaults(time.Minute)) }
	faults := weirtest.Schedule{{Kind: weirtest.Pause, For: time.Second}}
	weirtest.Simulate(t, 1, func(_ *testing.T, c *weirtest.Cluster) {
		want = append(want, fmt.Sprint("b", 1, 9, faults, describe(c)))
	}, weirtest.Seed(5))

	test := func(t *testing.T) {
		for _, name := range []string{"a", "b"} {
			t.Run(name, func(t *testing.T) {
				for call := range 2 {
					faultgen.Check(t, 1, during, rapid.Just(0), func(_ faultgen.T, c *weirtest.Cluster, faults weirtest.Schedule, n int) {
						got = append(got, fmt.Sprint(name, call, n, faults, describe(c)))
					})
				}
			})
		}
	}
	faultgen.Replay(t, test, faultgen.Case{Subtest: "b", Skip: 1, Seed: 5, Input: 9, Faults: faults})
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("these cases ran:\n%s\nwant\n%s", got, want)
	}
}

func TestReplayFailsWithItsCaseOrWithoutOne(t *testing.T) {
	if testing.Short() {
		t.Skip("starts a process")
	}
	if os.Getenv(child) != "" {
		test := func(t *testing.T) {
			faultgen.Check(t, 1, during, rapid.Just(0), func(t faultgen.T, _ *weirtest.Cluster, _ weirtest.Schedule, n int) {
				t.Errorf("%d is wrong", n)
			})
		}
		t.Run("bug", func(t *testing.T) { faultgen.Replay(t, test, faultgen.Case{Input: 4}) })
		t.Run("stale", func(t *testing.T) { faultgen.Replay(t, test, faultgen.Case{Subtest: "renamed"}) })
		return
	}
	out, _ := runAsChild(t)
	wantInOutput(t, out, "FAIL: "+t.Name()+"/bug", "4 is wrong", "FAIL: "+t.Name()+"/stale", "the case did not run")
}

func TestPropertyFailsOnAMissingPermissionAndNamesIt(t *testing.T) {
	if testing.Short() {
		t.Skip("starts a process")
	}
	if os.Getenv(child) != "" {
		file := filepath.Join(t.TempDir(), "weir.conf")
		const production = `
			listen: "production.invalid:4222"
			tls { cert_file: "/production/server.pem", key_file: "/production/server.key" }
			jetstream { store_dir: "/production/data" }
			accounts { SHOP { jetstream: enabled, users: [{ user: shop, password: k7-sesame, permissions: { publish: "$JS.API.>" } }] } }`
		if err := os.WriteFile(file, []byte(production), 0o600); err != nil {
			t.Fatal(err)
		}
		faultgen.Check(t, 1, during, rapid.Just(0), func(t faultgen.T, c *weirtest.Cluster, faults weirtest.Schedule, _ int) {
			js, err := jetstream.New(c.Connect(nats.UserInfo("shop", "k7-sesame")))
			if err != nil {
				t.Fatal(err)
			}
			c.Play(faults)
			sendOrder(t.Context(), js, "order-0") // it retries for ever, and reports no error
		}, weirtest.Config(file))
		return
	}

	out, err := runAsChild(t)
	if err == nil || strings.Contains(out, "sesame") {
		t.Errorf("got %v, want a failure without the password:\n%s", err, out)
	}
	if strings.Contains(out, nats.ErrPermissionViolation.Error()) {
		t.Errorf("nats.go has printed the violations too:\n%s", out)
	}
	wantInOutput(t, out, "faultgen: a permission is missing", `Publish Violation - Subject "ORDERS"`, `publish "order-0" to ORDERS`)
}

func TestAWrongConfigurationIsNoCounterexample(t *testing.T) {
	if testing.Short() {
		t.Skip("starts a process")
	}
	if os.Getenv(child) != "" {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "mistyped.conf"), []byte("acounts {}"), 0o600); err != nil {
			t.Fatal(err)
		}
		for _, file := range []string{"missing.conf", "mistyped.conf"} {
			t.Run(file, func(t *testing.T) {
				faultgen.Check(t, 1, during, rapid.Just(0), func(faultgen.T, *weirtest.Cluster, weirtest.Schedule, int) {},
					weirtest.Config(filepath.Join(dir, file)))
			})
		}
		return
	}

	out, err := runAsChild(t)
	if err == nil || strings.Contains(out, "faultgen.Replay") || strings.Contains(out, "[rapid]") {
		t.Errorf("got %v, want a failure without a counterexample:\n%s", err, out)
	}
	wantInOutput(t, out, "the cluster does not start: weirtest:", "missing.conf: no such file", "acounts")
}
