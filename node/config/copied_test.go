package config_test

// These tests cover what people copy from guides to nats-server.

import (
	"strings"
	"testing"
	"time"

	"weir/node/config"
	"weir/node/config/syntax"
)

// applied returns the configuration of a text without errors, and its warnings.
func applied(t *testing.T, text string) (config.Config, config.Problems) {
	t.Helper()
	tree, err := syntax.Parse("", text+"\n", syntax.Host{})
	if err != nil {
		t.Fatal(err)
	}
	c := config.Default()
	warnings, err := c.Apply(tree)
	if err != nil {
		t.Fatal(err)
	}
	return c, warnings
}

func TestNoOptionOfTheReferenceTurnsDurabilityOff(t *testing.T) {
	for line, isNoticed := range map[string]bool{
		"sync_interval: 2m": true, `sync_interval: "2m"`: true, "sync_interval: 30": true, `sync: "10ms"`: true,
		"sync_always: false": true, "sync_interval: always": false, "sync_always: true": true,
	} {
		c, warnings := applied(t, "jetstream { "+line+" }")
		if c.JetStream.SyncIntervalNanos != 0 {
			t.Errorf("%s: acknowledgements precede the sync by %v", line, time.Duration(c.JetStream.SyncIntervalNanos))
		}
		namesNewOption := len(warnings) == 1 && warnings[0].Advice && strings.Contains(warnings[0].Text, "unsafe_ack_before_sync")
		if isNoticed && !namesNewOption || !isNoticed && len(warnings) > 0 {
			t.Errorf("%s: the warnings are %v", line, warnings)
		}
	}
}

func TestOnlyDurationsReadMillionsAsMinutes(t *testing.T) {
	for written, want := range map[string]time.Duration{"2m": 2 * time.Minute, `"2m"`: 2 * time.Minute, "30": 30 * time.Second, "0": 0} {
		c, _ := applied(t, "jetstream { unsafe_ack_before_sync: "+written+" }")
		if got := time.Duration(c.JetStream.SyncIntervalNanos); got != want {
			t.Errorf("unsafe_ack_before_sync: %s is %v, want %v", written, got, want)
		}
	}

	c, warnings := applied(t, "T: 2m\nauthorization { timeout: $T }\nmax_connections: $T")
	if got := time.Duration(c.Authorization.TimeoutNanos); got != 2*time.Minute || c.MaxConnections != 2_000_000 || len(warnings) > 0 {
		t.Errorf("the timeout is %v, and the limit %d, with the warnings %v", got, c.MaxConnections, warnings)
	}
}

func TestStorageLimitsMayHaveTheirNamesFromTheAPI(t *testing.T) {
	c, _ := applied(t, "jetstream { max_storage: 3, max_memory: 2 }\naccounts { A { jetstream { max_storage: 1 } } }")
	got := [...]int64{c.JetStream.MaxFileBytes, c.JetStream.MaxMemoryBytes, c.Accounts[0].JetStream.MaxFileBytes}
	if got != [...]int64{3, 2, 1} {
		t.Errorf("the limits are %v", got)
	}
}

func TestAVariableWithTheNameOfAStorageLimitSetsNone(t *testing.T) {
	limits := func(text string) [3]int64 {
		c, _ := applied(t, text)
		return [...]int64{c.JetStream.MaxFileBytes, c.JetStream.MaxMemoryBytes, c.Accounts[0].JetStream.MaxFileBytes}
	}

	got := limits(`jetstream { max_file: 30, max_mem: 20, max_storage: 3, max_memory: 2
			request_queue_limit: $max_storage, info_queue_limit: $max_memory }
		accounts { A { jetstream { max_file: 10, max_storage: 1, max_mem: $max_storage } } }`)
	if got != [...]int64{30, 20, 10} {
		t.Errorf("beside variables, the limits are %v", got)
	}

	got = limits(`max_storage: 3
		jetstream { max_storage: $max_storage, max_memory: 2 }
		accounts { A { jetstream { max_storage: $max_storage } } }`)
	if got != [...]int64{3, 2, 3} {
		t.Errorf("with values from a variable, the limits are %v", got)
	}
}

func TestALeafClusterIsToldThatItDoesNotExtendItsHub(t *testing.T) {
	const extending = `jetstream { domain: hub }
		cluster { port: 6222 }
		accounts { A {}, SYS {} }
		system_account: SYS
		leafnodes { remotes: [{ account: SYS, url: "nats://hub.example.com" }] }`
	for name, change := range map[string]struct {
		from, to string
		told     bool
	}{
		"with a domain":     {told: true},
		"without a domain":  {from: "domain: hub", told: true},
		"with the hint":     {from: "domain: hub", to: "extension_hint: no_extend"},
		"without JetStream": {from: "domain: hub", to: "enabled: false"},
		"a single server":   {from: "cluster { port: 6222 }"},
		"another account":   {from: "{ account: SYS", to: "{ account: A"},
	} {
		c, _ := applied(t, strings.Replace(extending, change.from, change.to, 1))
		if advice := c.ExtensionNotices(); (len(advice) > 0) != change.told {
			t.Errorf("%s: the advice is %q", name, advice)
		}
	}
}
