package jetstream

import (
	"errors"
	"testing"

	"weir/model/command"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/model/stream"
	"weir/node/broker/bridge"
	"weir/node/event"
	"weir/node/jetstream/internal/backup"
	"weir/node/multiraft/multirafttest"
)

func startBackups() (*multirafttest.Server, *backups) {
	s := multirafttest.New(jsapi.StreamConfig{})
	return s, serve(s, Config{}).backups
}

func TestBackupWritesAndHoldsItsBlocksFirst(t *testing.T) {
	s, b := startBackups()
	s.Store("x")
	var began error
	b.Backup(&backup.Backup{Account: "A", Group: s.Stream.ID, Began: func(err error) { began = err }})
	var out event.Outputs
	if b.flush(&out); len(out.Storage) != 2 || out.Storage[0].Kind != event.Keep || out.Storage[1].Kind != event.Hold {
		t.Fatalf("got %+v, want Keep and Hold", out.Storage)
	}
	failure := errors.New("I/O error")
	if b.complete(&event.Completion{Ticket: out.Storage[1].Ticket, Err: failure}); began != failure {
		t.Errorf("the backup began with %v", began)
	}
}

func TestRestoreAcceptsOnlyClientsAndEndsWithTheLeadership(t *testing.T) {
	s, b := startBackups()
	var ended error
	if _, err := b.Restore(&backup.Restore{Account: "A", End: func(why error, _ int64, _ string) { ended = why }}); err != nil {
		t.Fatal(err)
	}
	if b.callbacks.Heard(s.Clients.Token, &bridge.Message{Payload: []byte("x")}) || ended != nil {
		t.Errorf("a message of the server was taken for a chunk: %v", ended)
	}
	b.sessions.Abandon()
	if ended == nil {
		t.Error("the restore continues")
	}
}

func TestRestoreRespectsTheStorageLimit(t *testing.T) {
	s, b := startBackups()
	s.LimitStorage(100)
	limit := int(stream.Growth{Marker: true}.ByteLimit(100))
	check := func(c command.Command) *jsapi.Error {
		return b.CheckStorage(s.Stream.ID, command.Append(command.AppendHeader(nil, 0, 0), &c))
	}
	message := func(bytes int) command.Command {
		return command.Command{Kind: command.Copy, Subject: []byte("s"), Payload: make([]byte, bytes-int(s.Stream.Stream.Size(1, 0, 0)))}
	}
	if fits, exceeds := check(message(limit)), check(message(limit+1)); fits != nil || exceeds == nil {
		t.Errorf("at the limit with its overdraft: %v; beyond it: %v", fits, exceeds)
	}
	if refused := check(command.RestoreInputsArgs{Record: make([]byte, limit+1)}.Command()); refused != nil {
		t.Errorf("what is no message counts towards the limit: %v", refused)
	}
}

func TestLongRestoreDoesNotAccumulateTimers(t *testing.T) {
	s, b := startBackups()
	config := jsapi.StreamConfig{Name: "R", Subjects: []string{"r"}}
	if err := config.Normalize(s.Stream.Account.Limits(), false); err != nil {
		t.Fatal(err)
	}
	s.Apply(s.Groups.CatalogGroup(), new(meta.View).Create("A", config.ForRestore("token"), s.Stream.Account.Limits()))
	b.unfinished(0)
	before := s.Step.Timers.Len()
	for range 20 { // a session ticks four times a second
		s.Advance(250e6)
		b.unfinished(unfinishedNanos)
	}
	if after := s.Step.Timers.Len(); after != before {
		t.Fatalf("%d timers have become %d", before, after)
	}
	s.Advance(unfinishedNanos)
	b.unfinished(unfinishedNanos)
	if s.Step.Timers.Len() != before+1 {
		t.Error("the next check has no timer")
	}
}
