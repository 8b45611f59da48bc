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
		r.raiseTo(oneOf(t, "version", rules.Latest, rules.Latest, rules.V15, rules.V14, rules.V13))
		// Few random steps would lead to a spared purge, so most runs begin with one.
		if oneOf(t, "spared", true, true, false) {
			r.publishToStore("$O.b.C.u", "", "x")
			r.publishToStore("$O.b.M.a", "", `{"nuid":"u","chunks":1}`)
			if oneOf(t, "second name", false, true) {
				r.publishToStore("$O.b.M.b", "", `{"nuid":"u","chunks":1}`)
			}
			r.purgeStore(command.PurgeArgs{Filter: "$O.b.C.u"})
			r.flush()
		}
		for range 25 {
			r.stepObjectStore()
			r.flush()
		}
	})
}

func (r *machineRun) publishToStore(subject, hdr, payload string) {
	ack, err := r.oracle.Publish(r.now, subject, hdr, payload)
	r.do(command.Command{Kind: command.Publish, Subject: []byte(subject), Header: []byte(hdr), Payload: []byte(payload)},
		fmt.Sprintf("publish %s %q %s", subject, hdr, payload), text(err, "seq %d duplicate %v", ack.Seq, ack.Duplicate))
}

func (r *machineRun) purgeStore(purge command.PurgeArgs) {
	n, err := r.oracle.Purge(purge.Filter, 0, purge.Keep)
	r.do(purge.Command(), fmt.Sprintf("purge %+v", purge), text(err, "purged %d", n))
}

func (r *machineRun) stepObjectStore() {
	t := r.t
	upload, name := oneOf(t, "upload", "u", "v"), oneOf(t, "name", "a", "b")
	switch oneOf(t, "step", "chunk", "metadata", "purge", "chunk", "metadata", "purge", "delete", "wait", "upgrade") {
	case "chunk":
		r.publishToStore("$O.b.C."+upload, "", "x")
	case "metadata":
		metadata := fmt.Sprintf(`{"nuid":%q,"chunks":%d,"deleted":%t}`, upload, oneOf(t, "chunks", 1, 2, 0), oneOf(t, "deleted", false, false, true))
		r.publishToStore("$O.b.M."+name, oneOf(t, "header", "NATS/1.0\r\nNats-Rollup: sub\r\n\r\n", ""), metadata)
	case "purge":
		r.purgeStore(command.PurgeArgs{
			Filter: "$O.b." + oneOf(t, "filter", "C."+upload, "C."+upload, "M."+name, "C.*"), Keep: oneOf[uint64](t, "keep", 0, 0, 0, 1),
		})
	case "delete":
		seq := uint64(rapid.IntRange(1, int(r.oracle.Last)+1).Draw(t, "seq"))
		r.do(command.DeleteMsgArgs{Seq: seq, NoErase: true}.Command(), fmt.Sprint("delete ", seq), text(r.oracle.Delete(seq), ""))
	case "wait":
		r.advance(12 * time.Hour)
	case "upgrade":
		r.raiseTo(rules.Latest)
	}
}
