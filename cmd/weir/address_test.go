package main

import (
	"strings"
	"testing"
)

func TestMonitoringAddressMayLackSchemeAndPort(t *testing.T) {
	for address, want := range map[string]string{
		"n1":                "http://n1:8222/healthz",
		"n1:9000":           "http://n1:9000/healthz",
		":9000":             "http://127.0.0.1:9000/healthz",
		"[::1]":             "http://[::1]:8222/healthz",
		"u:p@n1:9000/":      "http://u:p@n1:9000/healthz",
		"n1/healthz?a=b":    "http://n1:8222/healthz?a=b",
		"https://n1/prefix": "https://n1/prefix/healthz",
	} {
		if got, err := monitoringURL([]string{address}, "healthz"); err != nil || got.String() != want {
			t.Errorf("%s: got %v and the error %v, want %s", address, got, err, want)
		}
	}

	// An empty argument is an unset variable in a script, which must not get the answer of another server.
	for _, address := range []string{"", "nats://u:secret@n1:4222", "u:secret/@n1"} {
		if _, err := monitoringURL([]string{address}, "healthz"); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: got the error %v", address, err)
		}
	}
}

func TestCheckSuggestsItsCommandWithoutAPassword(t *testing.T) {
	for natsURL, want := range map[string]string{
		"":                                "weir check --server nats://localhost:4222",
		"nats://n1:4222,n2":               "weir check --server nats://n1:4222,n2",
		"nats://secret@n1":                `To check n1, run: weir check --server "$NATS_URL"`,
		"u:secret@n1,u:secret,@secret@n2": `To check n2, run: weir check --server "$NATS_URL"`,
	} {
		if got := missingServer(natsURL).Error(); !strings.HasSuffix(got, want) || strings.Contains(got, "secret") {
			t.Errorf("%s: got %q, want the end %q", natsURL, got, want)
		}
	}
}
