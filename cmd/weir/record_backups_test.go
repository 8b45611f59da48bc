//go:build unix

package main

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"weir/cmd/internal/servertest/testbed"
)

// recordedBackups is what TestRepositoriesOfReleases of node/admin/backup reads.
type recordedBackups struct {
	// Plain and Encrypted are the objects of two repositories with the same points. Key is the key file of the second.
	Plain, Encrypted map[string][]byte
	Key              []byte
	// Seen has what a client saw at each point.
	Seen [][]recordedRequest
}

// TestRecordBackups has a release take several points of a random history, and saves its repositories with what a client saw.
func TestRecordBackups(t *testing.T) {
	release := os.Getenv("RECORD_RELEASE")
	if *recordWith == "" || release == "" {
		t.Skip("needs -record-with and RECORD_RELEASE")
	}
	recording := filepath.Join("../../node/admin/backup/testdata/releases", release+".json.gz")
	refuseToReplace(t, recording)

	options := testbed.Options{Nodes: 1, Dir: t.TempDir(), Command: []string{*recordWith}, Name: "C", Prefix: "n", Anonymous: true}
	options.Addresses = must(testbed.FreeAddresses(1, 0))(t)
	c := must(testbed.New(options))(t)
	defer c.KillAll()
	server := c.Servers[0]
	if err := server.Configure(server.MQTTBlock()); err != nil {
		t.Fatal(err)
	}

	plain, encrypted, key := t.TempDir(), t.TempDir(), filepath.Join(t.TempDir(), "key")
	backup := func(args ...string) {
		if out, err := exec.Command(*recordWith, append([]string{"backup"}, args...)...).CombinedOutput(); err != nil {
			t.Fatalf("backup %v: %v\n%s", args, err, out)
		}
	}
	backup("keygen", key)

	h := &randomHistory{Rand: rand.New(rand.NewPCG(0, 0)), t: t, nodes: 1, configs: map[string]map[string]any{}}
	h.start(c)
	h.createStreams("A", "B", "C")
	sessions := h.createSessions(server)

	var result recordedBackups
	for range 3 {
		h.run(150)
		h.publishMQTT(server, sessions, 3)
		queues := h.observeSessions()
		result.Seen = append(result.Seen, append(h.observe(), queues))
		backup("--server", c.URL(0), "--to", plain)
		backup("--server", c.URL(0), "--to", encrypted, "--key", key)
	}
	result.Plain, result.Encrypted = must(readObjects(plain))(t), must(readObjects(encrypted))(t)
	result.Key = must(os.ReadFile(key))(t)

	var data bytes.Buffer
	zipped := gzip.NewWriter(&data)
	if err := errors.Join(json.NewEncoder(zipped).Encode(result), zipped.Close(), os.WriteFile(recording, data.Bytes(), 0o644)); err != nil {
		t.Fatal(err)
	}
}

// observeSessions lists the MQTT sessions once no client is connected. A clean session is listed while it lasts, but is in no backup.
func (h *randomHistory) observeSessions() recordedRequest {
	seen := recordedRequest{Subject: "MQTT.SESSION.LIST"}
	awaitCondition(h.t, func(context.Context) error {
		seen.Response = string(h.request("$JS.API."+seen.Subject, "", nil).Data)
		if strings.Contains(seen.Response, `"connected":true`) {
			return fmt.Errorf("a client is still connected: %s", seen.Response)
		}
		return nil
	})
	return seen
}

func readObjects(dir string) (map[string][]byte, error) {
	objects, root := map[string][]byte{}, os.DirFS(dir)
	return objects, fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			objects[name], err = fs.ReadFile(root, name)
		}
		return err
	})
}
