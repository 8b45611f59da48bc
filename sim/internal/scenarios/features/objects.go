package features

import (
	"bytes"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"time"

	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
)

// ObjectsRow is an object store.
var ObjectsRow = scenario.Row{
	Name: "objects", PerMille: 60,
	Excludes: []scenario.Condition{scenario.Growth, scenario.Blackout},
	In:       func(p *plan.Plan) bool { return p.Objects != nil },
	Draw:     func(d *scenario.Draw) { d.Plan.Objects = new(d.Spread(d.Rand.Between(4, 12))) },
	Start:    startObjects,
}

const (
	objectStream = "OBJ_files"
	objectNames  = 2
	chunksMax    = 5
	chunkBytes   = 500
)

// Objects uses an object store as nats.go does (ADR-20). A put publishes chunks without waiting, rolls up the object's metadata and purges
// the previous chunks; a get reads the chunks through an ordered consumer. It checks that a get returns the last put, and that the sealed
// bucket finally holds the current objects and nothing of earlier ones. It also purges the chunks of current objects, as a library
// does that has missed the PubAck of the metadata, and checks that they stay.
//
// Unlike nats.go it publishes metadata with an expected sequence, so that a delayed attempt cannot overwrite a later put.
type Objects struct {
	script
	spec    *plan.Script
	config  object
	current [objectNames]version
	// ids counts uploads and downloads, each of which has a subject of its own.
	ids int
	// abandoned has the subjects of failed uploads, whose chunks may arrive after their purge.
	abandoned map[string]bool
	// sparesObjects is set if the servers must take every object of the run for a recent one, and spare its chunks.
	sparesObjects bool
}

// version is one upload of an object. A deleted object has no chunks, and one that never existed has the ID 0.
type version struct{ id, chunks int }

func (v version) subject() string    { return fmt.Sprint("$O.files.C.", v.id) }
func (v version) chunk(i int) []byte { return fmt.Appendf(nil, "%d/%-*d", v.id, chunkBytes, i) }

func (v version) metadata() []byte {
	if v.id == 0 {
		return nil
	}
	return encodeObject(object{"nuid": strconv.Itoa(v.id), "chunks": v.chunks, "deleted": v.chunks == 0})
}

func metadataSubject(name int) string { return fmt.Sprint("$O.files.M.", name) }

func startObjects(e *scenario.Env) scenario.Running {
	client, p := e.Connect(""), e.Plan
	o := &Objects{script: script{client: client}, spec: p.Objects, abandoned: map[string]bool{}, config: object{
		"name": objectStream, "subjects": []string{"$O.files.C.>", "$O.files.M.>"}, "num_replicas": p.SafeReplicas(),
		"discard": "new", "allow_rollup_hdrs": true, "allow_direct": true,
	}}
	// An object is recent for a day, so a clock that leaps can end that time.
	o.sparesObjects = !scenario.MixedVersions(p) && plan.ClocksOf(p).Leap(math.MaxInt64) < int64(12*time.Hour)
	return o.run(o.story)
}

func (o *Objects) story() {
	o.client.SleepUntil(o.spec.AtMillis * millisecond)
	o.client.Ensure(apiRequest("STREAM.CREATE."+objectStream, o.config))
	for i, key := range o.spec.Steps {
		if i > 1 && o.client.Steady() {
			break
		}
		o.step(keyed.Key(key).Rand("objects"))
		o.client.Sleep(time.Duration(o.spec.EveryMillis) * time.Millisecond)
	}

	o.client.AwaitSteady()
	for _, v := range o.current {
		o.purgeCurrent(v)
	}
	o.audit()
}

// step checks the metadata of an object, and then gets or puts the object.
func (o *Objects) step(r *keyed.Rand) {
	name := r.Below(objectNames)
	info := o.query(apiRequest("STREAM.MSG.GET."+objectStream, object{"last_by_subj": metadataSubject(name)}), messageNotFound)
	v := o.current[name]
	o.expect(bytes.Equal(info.Message.Data, v.metadata()), "object", "object %d is %q, want %q", name, info.Message.Data, v.metadata())

	if v.chunks > 0 && r.Chance(500) {
		o.purgeCurrent(v)
		o.download(v)
		return
	}
	next := o.upload(r.Between(0, chunksMax))
	o.replace(name, next, info.Message.Seq)
}

// upload publishes the chunks of a new version. If one fails, it purges them and starts over.
func (o *Objects) upload(chunks int) version {
	for {
		o.ids++
		v := version{o.ids, chunks}
		var publishes []func()
		for i := range chunks {
			publishes = append(publishes, func() {
				ack := o.client.Request(scenario.Request{Subject: v.subject(), Body: v.chunk(i)})
				if !ack.Succeeded() {
					o.abandoned[v.subject()] = true
				}
			})
		}
		o.client.All(publishes...)

		if !o.abandoned[v.subject()] {
			return v
		}
		o.purge(v)
		o.retrySlowly()
	}
}

// replace makes v the current version of the object whose metadata has the sequence seq.
func (o *Objects) replace(name int, v version, seq uint64) {
	header := fmt.Appendf(nil, "NATS/1.0\r\nNats-Rollup: sub\r\nNats-Expected-Last-Subject-Sequence: %d\r\n\r\n", seq)
	o.client.Ensure(scenario.Request{Subject: metadataSubject(name), Header: header, Body: v.metadata()}, wrongLastSequence)

	previous := o.current[name]
	o.current[name] = v
	o.purge(previous)
}

func (o *Objects) purge(v version) {
	o.client.Ensure(apiRequest("STREAM.PURGE."+objectStream, object{"filter": v.subject()}))
}

// purgeCurrent sends the cleanup of an upload whose metadata was stored. Servers may have restarted since, and leaders changed.
func (o *Objects) purgeCurrent(v version) {
	if !o.sparesObjects || v.chunks == 0 {
		return
	}
	purge := apiRequest("STREAM.PURGE."+objectStream, object{"filter": v.subject()})
	purged := scenario.Query[struct{ Purged int }](o.client, purge).Purged
	o.expect(purged == 0, "object-destroyed", "a purge has removed %d chunks of the current object %s", purged, v.metadata())
}

// download reads the chunks of a version, and starts over with a new consumer if deliveries were lost.
func (o *Objects) download(v version) {
	for complete := false; !complete; {
		complete = o.tryDownload(v)
		o.client.Retry()
	}
}

// tryDownload waits for the last chunk or for a timeout, whichever comes first.
func (o *Objects) tryDownload(v version) (complete bool) {
	o.client.Await(o.client.WhenReady)
	o.ids++
	inbox, received := fmt.Sprint("_O.", o.ids), 0
	create := apiRequest("CONSUMER.CREATE."+objectStream, object{"stream_name": objectStream, "config": object{
		"deliver_subject": inbox, "filter_subject": v.subject(), "ack_policy": "none", "max_deliver": 1,
		"flow_control": true, "idle_heartbeat": 5 * second, "mem_storage": true, "num_replicas": 1,
	}})

	ended := scenario.NewSignal(o.client)
	o.client.Subscribe(inbox, inbox, func(m *scenario.Answer) {
		d, ok := response.ParseDelivery(m.Reply)
		if ended.Fired() || !ok || d.ConsumerSeq != uint64(received+1) {
			return
		}
		// nats.go takes the chunk with nothing pending for the last one.
		o.expect(bytes.Equal(m.Payload, v.chunk(received)) && d.Pending == uint64(v.chunks-received-1), "object",
			"chunk %d of %s is %.10q, with %d pending", received, v.metadata(), m.Payload, d.Pending)
		received++
		if received == v.chunks {
			ended.Fire()
		}
	})
	o.client.Go(func() {
		o.client.Request(create)
		o.client.Sleep(time.Duration(scenario.AnswerMax))
		ended.Fire()
	})

	ended.Wait()
	o.client.Unsubscribe(inbox, 0)
	return received == v.chunks
}

// audit seals the bucket and compares its messages with the current objects.
func (o *Objects) audit() {
	var got, want []string
	for name, v := range o.current {
		for i := range v.chunks {
			want = append(want, v.subject()+" "+string(v.chunk(i)))
		}
		if v.id != 0 {
			want = append(want, metadataSubject(name)+" "+string(v.metadata()))
		}
	}

	// The request names what sealing implies. Without that, a repeat after a lost answer is refused.
	maps.Copy(o.config, object{"sealed": true, "deny_delete": true, "deny_purge": true, "allow_rollup_hdrs": false})
	o.client.Ensure(apiRequest("STREAM.UPDATE."+objectStream, o.config))
	for r := range o.storedMessages(objectStream, 1) {
		if m := &r.Message; !o.abandoned[m.Subject] {
			got = append(got, m.Subject+" "+string(m.Data))
		}
	}

	slices.Sort(got)
	slices.Sort(want)
	o.expect(slices.Equal(got, want), "object", "the bucket holds %.24q, want %.24q", got, want)
}
