//go:build unix

package main

import (
	"strings"
	"testing"
	"time"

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

func TestWatcherOfNatsJSDoesNotBlockARestore(t *testing.T) {
	const users = `jetstream {}, authorization { users: [{user: all, password: p}, {user: limited, password: p, permissions: {publish: "$JS.>"}}] }`
	server, backup := startLeafServer(t, true, users), t.TempDir()
	as := func(user string) string { return strings.Replace(server.url, "//", "//"+user+":p@", 1) }
	s := connectSite(t, as("all"))
	must(s.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "A"}))(t)
	must(s.js.CreatePushConsumer(t.Context(), "A", jetstream.ConsumerConfig{
		Name: "watcher", DeliverSubject: "watcher", AckPolicy: jetstream.AckNonePolicy, MaxDeliver: 1, Replicas: 1,
		FlowControl: true, IdleHeartbeat: 30 * time.Second, InactiveThreshold: 5 * time.Minute,
	}))(t)
	if out, code := command(t, "backup", "--server", as("all"), "--to", backup); code != 0 {
		t.Fatal(out)
	}

	for user, want := range map[string]string{"limited": "and 0 consumers", "all": "and 1 consumers"} {
		if err := s.js.DeleteStream(t.Context(), "A"); err != nil {
			t.Fatal(err)
		}
		out, code := command(t, "restore", "--server", as(user), "--from", backup, "--skip", "7")
		if code != 0 || !strings.Contains(out, want) || !strings.Contains(out, "gets the sequence 8") {
			t.Errorf("the restore of %s ends with %d and prints:\n%s", user, code, out)
		}
	}
}

func TestSuggestedCommandsHoldNoSecret(t *testing.T) {
	flags := restoreCommand().Flags()
	args := "--server tls://ann:se,cr@t@a:1,tls://ann:secret@b:2 --password secret --token secret --tlsfirst --from dir --point 3 --stream S --skip 0"
	if err := flags.Parse(strings.Fields(args)); err != nil {
		t.Fatal(err)
	}
	ofServer, others := repeatableFlags(flags)
	if got := strings.Join(append(ofServer, others...), " "); got != "--server=tls://b:2 --tlsfirst --from=dir" {
		t.Error(got)
	}
}

func TestBackupNamesItsAccountWithoutAViolation(t *testing.T) {
	const users = `jetstream {}, authorization { users: [{user: backup, password: p, permissions: {publish: ["$JS.>"]}}] }`
	server := startLeafServer(t, true, users)
	out, code := command(t, "backup", "--server", strings.Replace(server.url, "//", "//backup:p@", 1), "--to", t.TempDir())
	if !strings.Contains(out, "using account $G at ") {
		t.Errorf("the backup ends with %d and prints:\n%s", code, out)
	}
}
