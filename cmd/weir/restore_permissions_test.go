//go:build unix

package main

import (
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"
)

func TestRestoreDoesNotWaitForAComparisonThatIsDenied(t *testing.T) {
	const users = `jetstream {}, authorization { users: [{user: all, password: p},
		{user: limited, password: p, permissions: {publish: {deny: [
			"$JS.API.STREAM.MSG.GET.A", "$JS.API.STREAM.SNAPSHOT.A", "$JS.API.STREAM.MSG.GET.B", "$JS.API.STREAM.SNAPSHOT.C"]}}}] }`
	server, backup := startLeafServer(t, true, users), t.TempDir()
	as := func(user string) string { return strings.Replace(server.url, "//", "//"+user+":p@", 1) }
	s := connectSite(t, as("all"))
	for _, name := range []string{"A", "B", "C"} {
		must(s.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: name}))(t)
		s.fill(name, 1)
	}
	if out, code := command(t, "backup", "--server", as("all"), "--to", backup); code != 0 {
		t.Fatal(out)
	}
	s.fill("A", 1)
	s.fill("B", 1)
	s.fill("C", 1)

	out, code := command(t, "restore", "--server", as("limited"), "--from", backup, "--replace-lost")
	denied := strings.Contains(out, "cannot be compared with the point: nats: permissions violation")
	eitherSuffices := strings.Contains(out, "B: is there already") && strings.Contains(out, "C: is there already")
	if code != 0 || !denied || !eitherSuffices {
		t.Errorf("the restore ends with %d and prints:\n%s", code, out)
	}
}
