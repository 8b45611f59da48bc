package integration

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"weir/disk/cryptfs"
	"weir/disk/memfs"
	"weir/disk/record"
	"weir/disk/vfs"
	"weir/node/engine"
	"weir/node/event"
	"weir/node/storage"
)

func (r *rig) restartWithKey(key, previous string) {
	r.t.Helper()
	r.storage.Encryption = storage.Encryption{Key: key, PreviousKey: previous, Iterations: 1}
	r.storage.Seed[0]++
	r.restart()
	r.open(1, `"headers":true`)
	r.send(1, "SUB in.> 1\r\n")
}

// readableFiles returns the files that contain a name, a header or a payload of these tests.
func (r *rig) readableFiles() (names []string) {
	for _, name := range r.disk.Files(".") {
		data, err := vfs.ReadFile(r.disk, name)
		if err != nil {
			r.t.Fatal(err)
		}
		for _, secret := range []string{"classified", "Nats-Msg-Id", "aaaaaaaaaa", "cccccccccc"} {
			if bytes.Contains(data, []byte(secret)) {
				names = append(names, name)
			}
		}
	}
	return names
}

func TestEncryptionCoversExistingAndNewData(t *testing.T) {
	r := newDraftRig(t)
	fill := func(name, drafted string) {
		r.pub(1, "$JS.API.STREAM.CREATE."+name, "in.x", `{"name":"`+name+`"}`)
		r.pub(1, name, "in.x", strings.Repeat("classified payload", 1<<15))
		r.pub(1, name, "in.x", "classified payload")
		r.sleep(30e9) // writes blocks and checkpoints
		r.publishDrafted(drafted)
	}
	fill("classified1", "aba")
	for _, dir := range []string{"/wal/", "/msgs/", "/checkpoint/", "/drafts/"} {
		if !strings.Contains(strings.Join(r.readableFiles(), " "), dir) {
			t.Fatalf("the test stores nothing in %s", dir)
		}
	}
	r.restartWithKey("classified key", "")
	if names := r.readableFiles(); len(names) > 0 {
		t.Errorf("readable after the conversion: %v", names)
	}
	fill("classified2", "cd")
	r.pub(1, "$JS.API.STREAM.MSG.DELETE.S", "in.x", `{"seq":2}`)
	if names := r.readableFiles(); len(names) > 0 {
		t.Errorf("readable: %v", names)
	}
	r.expectDrafted("a-cd")
}

func TestWrongOrMissingKeyIsRefusedAndChangesNothing(t *testing.T) {
	r := newDraftRig(t)
	r.restartWithKey("old", "")
	r.publishDrafted("a")
	r.restartWithKey("new", "old")
	r.publishDrafted("b")
	disk := r.disk.Crash(memfs.LoseAll, 0)
	before := disk.Digest()
	for key, want := range map[string]error{"": storage.ErrKeyMissing, "old": cryptfs.ErrWrongKey} { // order-free: independent cases
		_, _, err := storage.Open(disk, "data", storage.Options{Encryption: storage.Encryption{Key: key}})
		if !errors.Is(err, want) || errors.Is(err, record.ErrCorrupt) || disk.Digest() != before {
			t.Errorf("key %q: got %v, want %v and an unchanged disk", key, err, want)
		}
	}
	r.restartWithKey("new", "")
	r.expectDrafted("ab")
}

func TestKeyFileIsRepairedFromTheOtherOne(t *testing.T) {
	r := newDraftRig(t)
	r.restartWithKey("key", "")
	r.publishDrafted("a")
	for _, name := range []string{"data/keys", "data/keys-copy", "data/keys"} {
		if err := r.disk.Damage(name, memfs.RotBit, 50); err != nil {
			t.Fatal(err)
		}
		r.restartWithKey("key", "")
	}
	r.expectDrafted("a")
	disk := r.disk.Crash(memfs.LoseAll, 0)
	if err := errors.Join(disk.Remove("data/keys"), disk.Remove("data/keys-copy")); err != nil {
		t.Fatal(err)
	}
	if _, _, err := storage.Open(disk, "data", r.storage); !errors.Is(err, record.ErrCorrupt) {
		t.Errorf("without key files: got %v, want ErrCorrupt", err)
	}
}

// TestReadErrorDoesNotStopEncryptedWrites fails the read of the cell that an append to a block or a checkpoint continues.
func TestReadErrorDoesNotStopEncryptedWrites(t *testing.T) {
	for _, dir := range []string{"msgs", "checkpoint"} {
		r := newRig(t, func(c *engine.Config) { c.JetStream.CheckpointBytes = 1000 })
		r.restartWithKey("key", "")
		r.pub(1, "$JS.API.STREAM.CREATE.S", "in.x", `{"name":"S"}`)
		failures := 0
		r.logged = func(line event.LogLine) { failures += strings.Count(line.Text, vfs.ErrReadForWrite.Error()) }
		publish := func() {
			r.pub(1, "S", "in.x", draftedPayload('a'))
			r.sleep(30e9)
		}
		publish()
		r.disk.Inject(memfs.Fault{On: memfs.OpRead, Under: "data/groups/10/" + dir, Err: vfs.ErrIO})
		publish()
		r.disk.Heal()
		during := failures
		if publish(); during == 0 || failures > during {
			t.Errorf("%s: %d checkpoints failed during the fault, and %d after it", dir, during, failures-during)
		}
	}
}
