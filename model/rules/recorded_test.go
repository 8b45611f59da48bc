package rules_test

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/rules"
)

var record = flag.Bool("record", false, "write the recording of rules.Latest, which must not have been released")

// recording is a log that the state machines of one release applied, with the states that they reached.
type recording struct {
	// Config is the first configuration of the stream. The catalog has none.
	Config  *jsapi.StreamConfig `json:",omitempty"`
	Entries [][]byte
	// Digests are those of the release's checkpoints after every digestEvery entries.
	Digests []uint64
	// Checkpoint holds the sections that the release wrote halfway through the log.
	Checkpoint map[uint64][]byte
}

const digestEvery = 10

func recordingFile(v rules.Version) string { return fmt.Sprintf("testdata/version%v.json.gz", v) }

// TestRecordedLogsKeepTheirMeaning fails if a rule, or what a digest covers, changes without a new version. The recordings of released
// versions were made by the code of their release, and must never be made again.
func TestRecordedLogsKeepTheirMeaning(t *testing.T) {
	if *record {
		var recordings []*recording
		for seed := range uint64(recordingsPerVersion) {
			recordings = append(recordings, generate(t, seed, rules.Latest, new(thisRelease)))
		}
		writeRecordings(t, recordingFile(rules.Latest), recordings)
	}
	for v := rules.V1; v <= rules.Latest; v++ {
		t.Run("version "+v.String(), func(t *testing.T) {
			if _, err := os.Stat(recordingFile(v)); err != nil && v == rules.Latest {
				t.Skip("its rules may change until it is recorded for a release")
			}

			// A later release may add a recording of the version, under the name of its commit.
			added, err := filepath.Glob(fmt.Sprintf("testdata/version%v-*.json.gz", v))
			must(t, err)
			for _, name := range append(added, recordingFile(v)) {
				for i, r := range readRecordings(t, name) {
					if err := r.check(t, v); err != nil {
						t.Errorf("%s, log %d: %v; put a new rule under a rules.Change of the version that is not released yet", name, i, err)
					}
				}
			}
		})
	}
}

// check replays a recording as the replicas of a group may: from the beginning, from the release's checkpoint, and across a restart.
func (r *recording) check(t *testing.T, v rules.Version) error {
	replayed := newMachine(r.Config)
	replicas := []machine{replayed}
	for i, entry := range r.Entries {
		entry = slices.Clone(entry)
		command.Stamp(entry, v)
		for _, m := range replicas {
			m.Apply(m.Applied()+1, entry, &effect.List{})
		}
		applied := i + 1
		switch applied {
		case len(r.Entries) / 2:
			replicas = append(replicas, load(t, r.Checkpoint, r.Config))
		case len(r.Entries) * 3 / 4:
			replicas = append(replicas, reload(t, replayed, r.Config))
		}
		if applied%digestEvery != 0 {
			continue
		}
		for n, m := range replicas {
			if got, want := m.Digest(), r.Digests[applied/digestEvery-1]; got != want {
				return fmt.Errorf("after entry %d replica %d has the digest %#x, the release had %#x", applied, n, got, want)
			}
		}
	}
	return nil
}

func readRecordings(t *testing.T, name string) (recordings []*recording) {
	t.Helper()
	data, err := os.ReadFile(name)
	must(t, err)
	unzipped, err := gzip.NewReader(bytes.NewReader(data))
	must(t, err)
	must(t, json.NewDecoder(unzipped).Decode(&recordings))
	if len(recordings) == 0 {
		t.Fatalf("%s is empty", name)
	}
	return recordings
}

func writeRecordings(t *testing.T, name string, recordings []*recording) {
	t.Helper()
	if _, err := os.Stat(name); err == nil {
		t.Fatalf("%s exists, and the recording of a release is never replaced", name)
	}

	var data bytes.Buffer
	zipped, err := gzip.NewWriterLevel(&data, gzip.BestCompression)
	must(t, err)
	must(t, errors.Join(json.NewEncoder(zipped).Encode(recordings), zipped.Close()))
	must(t, os.WriteFile(name, data.Bytes(), 0o644))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
