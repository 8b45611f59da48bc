package admit

import (
	"testing"

	"weir/model/rules"
	"weir/model/stream/internal/index"
)

// objectStore returns the checker of the object store b. It holds two chunks of the upload u, and short metadata of the object o.
func objectStore(t *testing.T, options string) *Checker {
	t.Helper()
	c := newChecker(t, `"allow_rollup_hdrs":true`+options)
	c.objects = objectSubjectsOf("OBJ_b")
	for _, subject := range []string{"$O.b.C.u", "$O.b.C.u", "$O.b.M.o"} {
		c.index.Add(c.index.Last()+1, []byte(subject), index.Attrs{})
	}
	return c
}

func TestMetadataNeedsItsChunks(t *testing.T) {
	const incomplete, full = `{"nuid":"u","chunks":3}`, `,"discard":"new","max_bytes":1`
	for _, c := range []struct {
		name, options, metadata string
		// sent is the count of the client's server, if there is one.
		sent    string
		version rules.Version
		refused bool
	}{
		{name: "complete", metadata: `{"nuid":"u","chunks":2}`, sent: "2", version: rules.Latest},
		{name: "one was sent twice", metadata: `{"nuid":"u","chunks":2}`, sent: "3", version: rules.Latest},
		{name: "one refused", metadata: incomplete, sent: "3", version: rules.Latest, refused: true},
		{name: "all refused", metadata: `{"nuid":"v","chunks":1}`, sent: "1", version: rules.Latest, refused: true},
		{name: "one lost when the link moved", metadata: incomplete, sent: "1", version: rules.Latest, refused: true},
		{name: "copy after one has expired", metadata: incomplete, sent: "2", version: rules.Latest, refused: true},
		{name: "copy after one has expired, by the count", metadata: incomplete, sent: "2", version: rules.V15},
		{name: "update after one has expired", metadata: incomplete, version: rules.Latest, refused: true},
		{name: "update after one has expired, by the count", metadata: incomplete, version: rules.V15},
		{name: "update after all have expired", metadata: `{"nuid":"v","chunks":1}`, version: rules.Latest, refused: true},
		{name: "update after all have expired, by the count", metadata: `{"nuid":"v","chunks":1}`, version: rules.V15},
		{name: "all refused, by the count", metadata: `{"nuid":"v","chunks":1}`, sent: "1", version: rules.V15, refused: true},
		{name: "an uncounted empty chunk", metadata: `{"nuid":"u","chunks":1}`, version: rules.Latest},
		{name: "empty, or a link", metadata: `{"nuid":"v","chunks":0}`, sent: "1", version: rules.Latest},
		{name: "deleted", metadata: `{"nuid":"v","chunks":1,"deleted":true}`, sent: "1", version: rules.Latest},
		{name: "malformed", metadata: `{"nuid":"v","chunks":-1}`, sent: "1", version: rules.Latest},
		{name: "work queue", options: `,"retention":"workqueue"`, metadata: incomplete, sent: "3", version: rules.Latest},
		{name: "transform", options: `,"subject_transform":{"src":"x","dest":"y"}`, metadata: incomplete, sent: "3", version: rules.Latest},
		{name: "previous version", metadata: incomplete, sent: "3", version: rules.V8},
		{name: "longer in a full store", options: full, metadata: `{"nuid":"u","chunks":2}`, version: rules.Latest, refused: true},
		{name: "longer, but deleted", options: full, metadata: `{"nuid":"u","deleted":true}`, version: rules.Latest},
	} {
		fields := "Nats-Rollup: sub"
		if c.sent != "" {
			fields += "\r\nWeir-Chunks-Sent: " + c.sent
		}
		err := objectStore(t, c.options).Admit(message(c.version, "$O.b.M.o", fields, c.metadata))
		if (err != nil) != c.refused {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}

func TestUncountedUploadMustBeCompleteToReplaceAnObjectInVersion15(t *testing.T) {
	c := objectStore(t, "")
	c.index.Add(c.index.Last()+1, []byte("$O.b.C.v"), index.Attrs{})
	const incomplete = `{"nuid":"v","chunks":2}`
	if c.Admit(message(rules.V15, "$O.b.M.o", "Nats-Rollup: sub", incomplete)) == nil {
		t.Error("an upload with one of two chunks has replaced the object")
	}
	if err := c.Admit(message(rules.V15, "$O.b.M.other", "Nats-Rollup: sub", incomplete)); err != nil {
		t.Errorf("under a new name: %v", err)
	}
}
