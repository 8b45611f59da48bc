package oracle_test

import (
	"fmt"
	"testing"
	"time"

	"pgregory.net/rapid"

	"weir/model/command"
	"weir/model/jsapi"
	"weir/model/rules"
)

// TestObjectStoresAgreeWithOracle mixes the chunks, the metadata and the purges of a few uploads in any order.
func TestObjectStoresAgreeWithOracle(t *testing.T) {
	rapid.Check(sampled(t), func(t *rapid.T) {
		r := newMachineRun(t, &jsapi.StreamConfig{
			Name: "OBJ_b", Subjects: []string{"$O.b.>"}, AllowRollup: true, MaxMsgs: oneOf[int64](t, "max_msgs", -1, 5),
		})
		r.raiseTo(oneOf(t, "version", rules.Latest, rules.V13))
		for range 25 {
			r.stepObjectStore()
			r.flush()
		}
	})
}

func (r *machineRun) stepObjectStore() {
	t := r.t
	publish := func(subject, hdr, payload string) {
		ack, err := r.oracle.Publish(r.now, subject, hdr, payload)
		r.do(command.Command{Kind: command.Publish, Subject: []byte(subject), Header: []byte(hdr), Payload: []byte(payload)},
			fmt.Sprintf("publish %s %q %s", subject, hdr, payload), text(err, "seq %d duplicate %v", ack.Seq, ack.Duplicate))
	}

	upload, name := oneOf(t, "upload", "u", "v"), oneOf(t, "name", "a", "b")
	switch oneOf(t, "step", "chunk", "metadata", "purge", "chunk", "metadata", "purge", "wait", "upgrade") {
	case "chunk":
		publish("$O.b.C."+upload, "", "x")
	case "metadata":
		metadata := fmt.Sprintf(`{"nuid":%q,"chunks":%d,"deleted":%t}`, upload, oneOf(t, "chunks", 1, 2, 0), oneOf(t, "deleted", false, false, true))
		publish("$O.b.M."+name, oneOf(t, "header", "NATS/1.0\r\nNats-Rollup: sub\r\n\r\n", ""), metadata)
	case "purge":
		purge := command.PurgeArgs{
			Filter: "$O.b." + oneOf(t, "filter", "C."+upload, "C."+upload, "M."+name, "C.*"), Keep: oneOf[uint64](t, "keep", 0, 0, 0, 1),
		}
		n, err := r.oracle.Purge(purge.Filter, 0, purge.Keep)
		r.do(purge.Command(), fmt.Sprintf("purge %+v", purge), text(err, "purged %d", n))
	case "wait":
		r.advance(12 * time.Hour)
	case "upgrade":
		r.raiseTo(rules.Latest)
	}
}
