//go:build unix

package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"syscall"
	"testing"
)

func TestHealthExitsWithTheAnswerOfTheServer(t *testing.T) {
	s := startServer(t, t.TempDir())
	other := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "{}") }))
	defer other.Close()
	for _, c := range []struct {
		args string
		code int
		want string
	}{
		{s.http, 0, "ok\n"},
		{s.http + "/healthz?js-server-only=true", 0, "ok\n"},
		{s.http + "?account=$G&stream=ABSENT", 1, "ABSENT"},
		{s.http + "?account=$G&stream=ABSENT&details=1", 1, "ABSENT"},
		{s.url, 1, "give the URL of the server's monitoring port"},
		{other.URL, 1, "certificate"},
		{other.URL + " --insecure", 1, "without a status"},
	} {
		if out, code := command(t, strings.Fields("health --timeout "+patience.String()+" "+c.args)...); code != c.code || !strings.Contains(out, c.want) {
			t.Errorf("weir health %s: exit code %d, %q; want %d, %q", c.args, code, out, c.code, c.want)
		}
	}

	s.end(syscall.SIGTERM)
	if out, code := command(t, "health", s.http); code != 1 || !strings.Contains(out, "the server is not running, is still starting") {
		t.Errorf("weir health of a stopped server: exit code %d, %q", code, out)
	}
}

// The handler answers as a monitoring port without an address answers another machine.
func TestCommandsSayWhyAMonitoringPortTellsAnotherMachineNothing(t *testing.T) {
	const refusal = "the port for monitoring serves only its own machine"
	fenced := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/healthz" || r.URL.Query().Has("account") {
			http.Error(w, refusal, http.StatusForbidden)
			return
		}
		w.WriteHeader(http.StatusServiceUnavailable)
		fmt.Fprint(w, `{"status":"unavailable"}`)
	}))
	defer fenced.Close()
	for args, want := range map[string]string{
		"can-stop " + fenced.URL:              refusal,
		"health " + fenced.URL + "?account=A": refusal,
		"health " + fenced.URL:                "unavailable: the server tells the reason only to its own machine",
	} {
		if out, code := command(t, strings.Fields(args)...); code == 0 || !strings.Contains(out, want) {
			t.Errorf("weir %s: exit code %d, %q; want a failure with %q", args, code, out, want)
		}
	}
}
