package api

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/node/jetstream/internal/backup"
	"weir/spec/gate"
)

func (f *fleet) storedConfig() *jsapi.StreamConfig { return f.catalog.Stream("A", "S").Config }

func TestDeclarationWithoutReplicasKeepsThem(t *testing.T) {
	f := newFleet(3)
	f.raise()
	for _, step := range []struct {
		verb, options string
		want          int
	}{
		{"CREATE", "", 1},
		{"UPDATE", `,"num_replicas":3`, 3},
		{"CREATE", "", 3},
		{"UPDATE", `,"num_replicas":0,"max_msgs":5`, 3},
		{"UPDATE", `,"num_replicas":1`, 1},
	} {
		f.mustRequest(t, "STREAM."+step.verb+".S", `{"name":"S"`+step.options+"}")
		if got := f.storedConfig().Replicas; got != step.want {
			t.Errorf("after %+v, the stream has %d replicas", step, got)
		}
	}
}

func TestDeclarationOfABucketKeepsItsReplicas(t *testing.T) {
	const edit = `,"metadata":{"` + jsapi.MetadataServerVersion + `":"2.12.0"}`
	const unsealed = `,"sealed":false` // as in `nats stream edit`, and in a create of nats.py
	for _, name := range []string{"KV_b", "OBJ_b"} {
		f := newFleet(3)
		f.raise()
		for _, step := range []struct {
			verb        string
			named, want int
			more        string
		}{
			{"CREATE", 1, 1, ""}, {"UPDATE", 3, 3, ""}, {"UPDATE", 1, 3, ""}, {"CREATE", 1, 3, ""}, {"UPDATE", 2, 2, ""}, {"UPDATE", 1, 1, edit},
			{"UPDATE", 3, 3, ""}, {"CREATE", 1, 3, unsealed}, {"UPDATE", 1, 1, unsealed},
		} {
			f.mustRequest(t, "STREAM."+step.verb+"."+name, fmt.Sprintf(`{"name":%q,"num_replicas":%d%s}`, name, step.named, step.more))
			if got := f.catalog.Stream("A", name).Config.Replicas; got != step.want {
				t.Errorf("after %+v, %s has %d replicas", step, name, got)
			}
		}
	}
}

func TestOverlappingDeclarationDoesNotUndoNewReplicas(t *testing.T) {
	f := newFleet(3)
	f.raise()
	answers := f.overlap("STREAM.CREATE.S", `{"name":"S","num_replicas":2}`, `{"name":"S"}`)
	answers = append(answers, f.overlap("STREAM.UPDATE.S", `{"name":"S","num_replicas":3}`, `{"name":"S","description":"new"}`)...)
	for _, answer := range answers {
		if answer == "" || strings.Contains(answer, `"error"`) {
			t.Errorf("a request got the answer %q", answer)
		}
	}
	if config := f.storedConfig(); config.Replicas != 3 || config.Description != "new" {
		t.Errorf("the stream has %d replicas, and the description %q", config.Replicas, config.Description)
	}
}

func TestOnlyAnOlderReleaseGivesACounterDeleteMarkers(t *testing.T) {
	const both = `{"name":"S","allow_msg_counter":true,"subject_delete_marker_ttl":1000000000}`
	f := newFleet(1)
	f.mustRefuseWith(t, "STREAM.CREATE.S", both, "leave out subject_delete_marker_ttl")
	f.mustRequest(t, "STREAM.CREATE.S", `{"name":"S","allow_msg_counter":true}`)
	f.mustRefuseWith(t, "STREAM.UPDATE.S", both, "leave out subject_delete_marker_ttl")

	f = newFleet(1)
	var config jsapi.StreamConfig
	if err := json.Unmarshal([]byte(both), &config); err != nil {
		t.Fatal(err)
	}
	if err := config.Normalize(&f.limits, false); err != nil {
		t.Fatal(err)
	}
	f.world.Propose(meta.Group, new(new(meta.View).Create("A", &config, &f.limits)), func(*effect.Effect) {})
	f.mustRequest(t, "STREAM.CREATE.S", both)
	f.checkAcceptsOwnConfig(t, both)
}

// streamOptions are members of a stream's configuration. Of two with the same key, the later one counts.
var streamOptions = strings.Fields(`"subjects":["s.>"] "description":"d" "retention":"interest" "retention":"workqueue" "max_consumers":3
	"max_msgs":5 "max_bytes":4096 "max_age":1000000000 "max_age":3600000000000 "max_msgs_per_subject":1 "max_msg_size":100 "discard":"new"
	"storage":"memory" "num_replicas":3 "no_ack":true "duplicate_window":500000000 "placement":{"cluster":"C1"} "placement":{}
	"mirror":{"name":"O"} "mirror":{"name":"O","filter_subject":"o.a","opt_start_time":"2020-01-01T01:00:00+01:00"}
	"sources":[{"name":"O"}] "sources":[{"name":"O","subject_transforms":[{"src":"o.*","dest":"s.{{wildcard(1)}}"}]}]
	"compression":"s2" "first_seq":7 "subject_transform":{"dest":"t.>"} "republish":{"dest":"r.>"} "allow_direct":true "mirror_direct":true
	"discard":"new","max_msgs_per_subject":2,"discard_new_per_subject":true "deny_delete":true "deny_purge":true "allow_rollup_hdrs":true
	"consumer_limits":{"max_ack_pending":5} "allow_msg_ttl":true "subject_delete_marker_ttl":1000000000 "allow_msg_counter":true
	"allow_atomic":true "allow_msg_schedules":true "persist_mode":"async" "allow_batched":true "metadata":{"a":"b"}
	"allow_msg_ttl":true,"max_msgs_per_subject":1,"metadata":{"weir.keep_ttl":"true"}`)

// TestEveryAcceptedConfigCanBeDeclaredAgainAndRestored creates a random stream, changes it, and seals it.
func TestEveryAcceptedConfigCanBeDeclaredAgainAndRestored(t *testing.T) {
	tried, accepted := 0, 0
	for seed := range gate.Sample(t, 1500) {
		random := rand.New(rand.NewPCG(seed, 0))
		f := newFleet(3)
		f.raise()
		f.mustRequest(t, "STREAM.CREATE.O", `{"name":"O","subjects":["o.*"],"allow_direct":true}`)
		members, history := []string{`"name":"S"`}, ""
		for step, verb := range []string{"CREATE", "UPDATE", "UPDATE"} {
			members = members[:max(1, len(members)-random.IntN(2))]
			for range random.IntN(5 - 2*step) {
				members = append(members, streamOptions[random.IntN(len(streamOptions))])
			}
			if step == 2 {
				members = append(members, `"sealed":true`)
			}

			body := "{" + strings.Join(members, ",") + "}"
			tried++
			if strings.Contains(f.ask("A", "STREAM."+verb+".S", body), `"error"`) {
				break
			}
			accepted++
			history += body
			f.checkAcceptsOwnConfig(t, history)
		}
	}
	if accepted < tried/2 {
		t.Errorf("only %d of %d configurations were accepted", accepted, tried)
	}
}

// checkAcceptsOwnConfig demands that the configuration which the stream S reports changes nothing in a create or an update, and comes out
// of a restore as it is.
func (f *fleet) checkAcceptsOwnConfig(t *testing.T, history string) {
	t.Helper()
	stored := f.storedConfig()
	reported := new(stored.ForResponse()).AppendJSON(nil)
	verbs := []string{"UPDATE"}
	if stored.CheckCreate() == nil { // no stream begins as a sealed one, or as a former mirror
		verbs = append(verbs, "CREATE")
	}
	for _, verb := range verbs {
		if answer := f.ask("A", "STREAM."+verb+".S", string(reported)); strings.Contains(answer, `"error"`) || !f.storedConfig().Equal(stored) {
			t.Fatalf("after %s, a %s with %s gets %s", history, verb, reported, answer)
		}
	}

	empty := newFleet(3)
	empty.raise()
	empty.nodes[0].api.backend.Backups = endlessUpload{}
	answer := empty.ask("A", "STREAM.RESTORE.S", fmt.Sprintf(`{"config":%s,"state":{}}`, reported))
	restoring := empty.catalog.Restoring()
	if strings.Contains(answer, `"error"`) || len(restoring) != 1 {
		t.Fatalf("after %s, a restore with %s gets %s", history, reported, answer)
	}
	if restored := restoring[0].Config.Restored(); !restored.Equal(stored) {
		t.Fatalf("after %s, a restore turns %s into %s", history, stored.AppendJSON(nil), restored.AppendJSON(nil))
	}
}

// endlessUpload never ends a restore, so the stream stays in the catalog as the request has described it.
type endlessUpload struct{ Backups }

func (endlessUpload) Restore(*backup.Restore) (deliver string, err error) { return "upload", nil }
