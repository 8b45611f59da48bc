package backup

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"weir/node/admin/points"
	"weir/sim/weirtest"
	"weir/spec/gate"
)

// release holds the repositories that a release wrote. TestRecordBackups of cmd/weir makes it with the release's own binary.
type release struct {
	Plain, Encrypted map[string][]byte
	Key              []byte
	// Seen has what a client saw at each point.
	Seen [][]exchange
}

type exchange struct{ Subject, Request, Response string }

// TestRepositoriesOfReleases restores every point that a release took, and adds one to its repository.
func TestRepositoriesOfReleases(t *testing.T) {
	gate.Only(t, "reads what every release has stored")

	names := must(filepath.Glob("testdata/releases/*.json.gz"))
	if len(names) == 0 {
		t.Fatal("no recordings")
	}

	for _, name := range names {
		var r release
		check(json.NewDecoder(must(gzip.NewReader(bytes.NewReader(must(os.ReadFile(name)))))).Decode(&r))
		keyFile := filepath.Join(t.TempDir(), "key")
		check(os.WriteFile(keyFile, r.Key, 0o600))

		for i := range r.Seen {
			t.Run(fmt.Sprint(filepath.Base(name), " point ", i+1), func(t *testing.T) {
				r.restoreAndGoOn(t, r.Plain, nil, i+1)
				r.restoreAndGoOn(t, r.Encrypted, must(points.ReadKey(keyFile)), i+1)
			})
		}
	}
}

func (r *release) restoreAndGoOn(t *testing.T, objects map[string][]byte, key *points.Key, point int) {
	store := &memoryStore{objects: maps.Clone(objects)}

	// The second server restores the point that was taken of the first.
	for _, number := range []int{point, len(r.Seen) + 1} {
		weirtest.Simulate(t, 1, func(t *testing.T, c *weirtest.Cluster) {
			s := newSite(t, c)
			repository := must(points.Open(s.ctx, store, key))
			check(s.restore(repository, uint64(number), ""))

			for _, seen := range r.Seen[point-1] {
				s.repeat(t, seen)
			}
			check(s.backup(repository, 0))
		})
	}
}

// repeat makes a recorded request, and expects the same response but for what describes the server and the time of the restore.
func (s *site) repeat(t *testing.T, seen exchange) {
	t.Helper()
	var want, got map[string]any
	check(json.Unmarshal([]byte(seen.Response), &want))
	check(json.Unmarshal(must(s.nc.Request("$JS.API."+seen.Subject, []byte(seen.Request), time.Minute)).Data, &got))

	// A restore moves a consumer's stream_seq over messages that are not for it. Its counts and consumer_seq still fix its position.
	ignored := []string{"ts", "cluster", "metadata", "created", "last_active", "disconnected", "stream_seq"}
	ofServer := cmpopts.IgnoreMapEntries(func(field string, _ any) bool { return slices.Contains(ignored, field) })
	if diff := cmp.Diff(want, got, ofServer); diff != "" {
		t.Errorf("%s %s (-release +today):\n%s", seen.Subject, seen.Request, diff)
	}
}
