package integration

import (
	"strings"
	"testing"

	"weir/model/jsapi"
	"weir/node/engine"
	"weir/node/event"
)

func purgeChunksText(upload string) string {
	return publishText("$JS.API.STREAM.PURGE.OBJ_b", "", `{"filter":"$O.b.C.`+upload+`"}`)
}

// expectSparedUntilReplaced purges the two chunks of the upload "first" while they are current, and then replaces them.
func (s storeClient) expectSparedUntilReplaced() {
	s.t.Helper()
	s.expect(purgeChunksText("first"), 1, `"success":true,"purged":0`)
	s.expectPurgedWhenReplaced()
}

// expectPurgedWhenReplaced checks that the two chunks of the upload "first" are stored, and that a new version removes them by itself.
func (s storeClient) expectPurgedWhenReplaced() {
	s.t.Helper()
	info := publishText("$JS.API.STREAM.INFO.OBJ_b", "", `{"subjects_filter":"$O.b.C.*"}`)
	s.expect(info, 1, `"subjects":{"$O.b.C.first":2}`)
	s.succeed(chunksText("second", 10) + metadataText("second", 1))
	s.expect(info, 1, `"subjects":{"$O.b.C.second":1}`)
}

func TestPostponedPurgeSurvivesRestart(t *testing.T) {
	for _, orderly := range []bool{false, true} {
		s, r := singleStoreClient(t, func(*jsapi.Limits) {})
		s.create("OBJ_b", objectStoreOptions)
		s.succeed(chunksText("first", 10, 10) + metadataText("first", 2) + purgeChunksText("first"))
		if orderly {
			r.node.Step(event.Input{Kind: event.Shutdown})
			r.settle()
		}
		r.restart()
		s.expectPurgedWhenReplaced()
	}
}

func TestPostponedPurgeSurvivesFailover(t *testing.T) {
	c := newClusterOf(t, 3, func(*engine.Config) {})
	c.storeClient(0).create("OBJ_b", objectStoreOptions+`,"num_replicas":3`)
	c.run(20)
	leader := int(c.leaderOf("OBJ_b")[1] - '1')
	c.storeClient(leader).succeed(chunksText("first", 10, 10) + metadataText("first", 2) + purgeChunksText("first"))

	c.kill(leader)
	c.run(60)
	c.storeClient((leader + 1) % 3).expectPurgedWhenReplaced()
}

func TestCleanupOfStoredUploadIsSparedAfterRestart(t *testing.T) {
	for _, orderly := range []bool{false, true} {
		s, r := singleStoreClient(t, func(*jsapi.Limits) {})
		s.create("OBJ_b", objectStoreOptions)
		s.succeed(chunksText("first", 10, 10) + metadataText("first", 2))
		if orderly {
			r.node.Step(event.Input{Kind: event.Shutdown})
			r.settle()
		}
		r.restart()

		warnings := 0
		r.logged = func(line event.LogLine) { warnings += strings.Count(line.Text, `Postponed a purge of "$O.b.C.first"`) }
		s.succeed(purgeChunksText("first"))
		s.expectSparedUntilReplaced()
		if warnings != 1 {
			t.Errorf("orderly %t: the log has %d warnings, want 1", orderly, warnings)
		}
	}
}

func TestCleanupOfStoredUploadIsSparedAfterFailover(t *testing.T) {
	c := newClusterOf(t, 3, func(*engine.Config) {})
	c.storeClient(0).create("OBJ_b", objectStoreOptions+`,"num_replicas":3`)
	c.run(20)
	leader := int(c.leaderOf("OBJ_b")[1] - '1')
	c.storeClient(leader).succeed(chunksText("first", 10, 10) + metadataText("first", 2))

	c.kill(leader)
	c.run(60)
	c.storeClient((leader + 1) % 3).expectSparedUntilReplaced()
}

// The client has reconnected to another server, while its former server still has the metadata.
func TestCleanupThatOvertakesTheMetadataKeepsThePreviousVersion(t *testing.T) {
	c := newClusterOf(t, 3, func(*engine.Config) {})
	former, next := c.storeClient(0), c.storeClient(1)
	former.create("OBJ_b", objectStoreOptions+`,"num_replicas":3`)
	c.run(20)
	former.succeed(chunksText("old", 10) + metadataText("old", 1) + chunksText("bad", 10, 10))

	next.expect(purgeChunksText("bad"), 1, `"purged":2`)
	former.expect(metadataText("bad", 2), 1, jsapi.ChunksMissing)
	next.expectOldObjectThenReplace()
}
