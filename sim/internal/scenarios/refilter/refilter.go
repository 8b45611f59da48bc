// Package refilter is a scenario that widens, narrows, splits and renames the sources of a stream while its origin takes messages.
//
// The origin keeps every message until it has been copied, whatever its retention. So the copy must end with each message that its last
// sources select, and must have no message twice.
package refilter

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"time"

	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
	"weir/sim/internal/scenario"
)

// Row is the scenario.
var Row = scenario.Row{
	Name: "changed-sources", PerMille: 150,
	Excludes: []scenario.Condition{scenario.Growth, scenario.Blackout},
	Draw:     draw,
	Start:    func(e *scenario.Env) scenario.Running { return e.Run(func() { story(e) }) },
}

const (
	originName = "REFILTERED"
	copyName   = "REFILTERING"

	messageNotFound   = 10037
	wrongLastSequence = 10071

	// catchUpMax is how long the copy may take to follow its last change once the faults have ended.
	catchUpMax = time.Minute
)

// keys are the last tokens of the origin's subjects.
var keys = []string{"a", "b", "c"}

// selections are the sources that the copy can have, each as a list of filters. The sources of one selection do not overlap.
var selections = [][][]string{
	{{"a"}}, {{"b"}}, {{"c"}}, {{"a", "b"}}, {{"b", "c"}}, {{"*"}}, {{">"}}, {{"a"}, {"b"}}, {{"a"}, {"b", "c"}}, {},
}

type object = map[string]any

type run struct {
	*scenario.Env
	// origin is a client in the account of the origin, and copier one in that of the copy.
	origin, copier scenario.Client
	retention      string
	external       bool
	// published has the key of each message. Message n has the sequence and the payload n, and is at the index n-1.
	published []string
	// selection is the last one that was asked for, and config the configuration that has it.
	selection [][]string
	config    []byte
}

func draw(d *scenario.Draw) {
	d.Values = map[string]int64{"retention": int64(d.Rand.Below(len(plan.Retentions))), "external": int64(d.Rand.Below(4))}
	d.Script = d.Spread(d.Rand.Between(6, 20))
}

func story(e *scenario.Env) {
	r := newRun(e)
	r.createOrigin()
	r.choose(r.copier.Key().Rand("first selection"))
	r.copier.Ensure(scenario.API("STREAM.CREATE."+copyName, "%s", r.config))

	for rand := range e.PacedSteps() {
		r.publish(rand)
		if e.Plan.Nodes > 1 && rand.Chance(200) {
			r.stepDown(rand)
		}

		// Changes meet copies and acknowledgements at each stage of their way, and also each other.
		for range rand.Below(3) {
			e.Sleep(time.Duration(rand.LogBetween(10, 200_000)) * time.Microsecond)
			r.choose(rand)
			r.copier.Request(r.update())
		}
	}

	r.copier.AwaitSteady()
	r.conclude()
}

func newRun(e *scenario.Env) *run {
	r := &run{Env: e, retention: plan.Retentions[e.Values["retention"]]}

	// Until the upgrade is finalized, the consumer of an external source keeps its ack floor when its filters change.
	keepsFloor := scenario.MixedVersions(e.Plan) && r.retention != "limits"
	r.external = e.Values["external"] > 0 && e.Plan.Via() != "" && !keepsFloor

	account := ""
	if r.external && e.Plan.Via() == plan.ViaAccount {
		account = plan.Origin
	}
	r.origin, r.copier = e.Connect(account), e.Connect("")
	return r
}

func (r *run) createOrigin() {
	r.origin.Ensure(scenario.API("STREAM.CREATE."+originName, `{"name":%q,"subjects":["refiltered.*"],"retention":%q,"num_replicas":%d}`,
		originName, r.retention, r.Plan.SafeReplicas()))

	if r.retention == "interest" {
		// This consumer never acknowledges, so the origin keeps both the messages that were copied and those that were left out.
		r.origin.Ensure(scenario.API("CONSUMER.CREATE."+originName+".idle",
			`{"stream_name":%q,"config":{"durable_name":"idle","ack_policy":"explicit"}}`, originName))
	}
}

// choose draws the next configuration of the copy.
func (r *run) choose(rand *keyed.Rand) {
	// Otherwise only the transforms can change.
	if r.config == nil || rand.Chance(800) {
		r.selection = keyed.Pick(rand, selections...)
	}

	var sources []object
	for _, filters := range r.selection {
		source := object{"name": originName}
		if r.external {
			source["external"] = object{"api": plan.OriginAPI, "deliver": plan.OriginDeliveries}
		}

		if prefix := keyed.Pick(rand, "refiltered.", "refiltered.", "renamed."); len(filters) == 1 && prefix == "refiltered." {
			source["filter_subject"] = prefix + filters[0]
		} else {
			var transforms []object
			for _, filter := range filters {
				dest := prefix + filter
				if filter == "*" {
					dest = prefix + "{{wildcard(1)}}"
				}
				transforms = append(transforms, object{"src": "refiltered." + filter, "dest": dest})
			}
			source["subject_transforms"] = transforms
		}
		sources = append(sources, source)
	}

	config := object{"name": copyName, "subjects": []string{"refiltering"}, "sources": sources, "num_replicas": r.Plan.SafeReplicas()}
	r.config, _ = json.Marshal(config) // it has only strings and numbers
}

func (r *run) update() scenario.Request {
	return scenario.API("STREAM.UPDATE."+copyName, "%s", r.config)
}

// selects reports whether the last sources select a key.
func (r *run) selects(key string) bool {
	filters := slices.Concat(r.selection...)
	return slices.Contains(filters, key) || slices.Contains(filters, "*") || slices.Contains(filters, ">")
}

// publish stores a few messages. The expectation makes it safe to repeat each until it is known to be stored.
func (r *run) publish(rand *keyed.Rand) {
	for range rand.Between(1, 3) {
		key, last := keyed.Pick(rand, keys...), len(r.published)
		r.origin.Ensure(scenario.Request{
			Subject: "refiltered." + key, Header: scenario.Header(fmt.Sprint("Nats-Expected-Last-Sequence: ", last)), Body: fmt.Append(nil, last+1),
		}, wrongLastSequence)
		r.published = append(r.published, key)
	}
}

// stepDown asks the leader of one of the streams to step down, and does not wait for that.
func (r *run) stepDown(rand *keyed.Rand) {
	client, name := r.origin, originName
	if rand.Chance(500) {
		client, name = r.copier, copyName
	}
	r.Go(func() { client.Request(scenario.API("STREAM.LEADER.STEPDOWN."+name, "")) })
}

// conclude judges the streams again and again, until all is well or the deadline has passed.
func (r *run) conclude() {
	deadline := r.copier.Now() + int64(catchUpMax)
	for pause := time.Second / 2; ; pause = min(2*pause, catchUpMax/4) {
		r.copier.Ensure(r.update()) // an earlier update without an answer may have taken effect after the last one
		r.Sleep(pause)

		class, detail := r.judge()
		if class == "" || r.copier.Rotten() || r.origin.Rotten() {
			return
		}
		if r.copier.Now() >= deadline {
			r.Wrong(class, "%s (%s retention, external: %t, last sources: %q)", detail, r.retention, r.external, r.selection)
			return
		}
	}
}

// judge returns the first violation, or "". It reads the origin first, so a message that moves meanwhile is seen at least once.
func (r *run) judge() (class, detail string) {
	kept, copies := count(r.origin, originName), count(r.copier, copyName)
	for i, key := range r.published {
		n := i + 1
		switch {
		case copies[n] > 1:
			return "changed-source-repeats", fmt.Sprintf("message %d on %s was copied %d times", n, key, copies[n])
		case copies[n] == 0 && r.selects(key):
			return "changed-source-skips", fmt.Sprintf("message %d on %s was not copied", n, key)
		case copies[n] == 0 && kept[n] == 0:
			return "changed-source-loses", fmt.Sprintf("message %d on %s is in neither stream", n, key)
		case copies[n] > 0 && kept[n] > 0 && r.retention == "workqueue":
			return "changed-source-leaves-job", fmt.Sprintf("message %d on %s was copied, and is still in the queue", n, key)
		}
	}
	return "", ""
}

// count returns how often a stream has each message, by its number.
func count(c scenario.Client, stream string) map[int]int {
	type response struct {
		Message struct {
			Seq  uint64
			Data []byte
		}
	}

	counts := map[int]int{}
	for seq := uint64(1); ; {
		m := scenario.Query[response](c, scenario.API("STREAM.MSG.GET."+stream, `{"seq":%d,"next_by_subj":">"}`, seq), messageNotFound).Message
		if m.Seq == 0 {
			return counts
		}
		n, _ := strconv.Atoi(string(m.Data)) // with another payload, the message counts as missing
		counts[n]++
		seq = m.Seq + 1
	}
}
