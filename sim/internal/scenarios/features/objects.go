package features

import (
	"bytes"
	"fmt"
	"maps"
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

// Objects uses an object store as client libraries do (ADR-20). A put publishes chunks without waiting and rolls up the object's metadata.
// It purges the previous chunks either last, like nats.go, or first, like the library for Elixir. A get reads the chunks through an ordered
// consumer. The scenario checks that a get returns the last put, and that the sealed bucket finally holds the current objects and nothing
// of earlier ones. It also purges the chunks of current objects, as a library does that has missed the PubAck of the metadata. These chunks
// must stay through updates and renames, and must go without another purge when the object is replaced.
// Neither an upload that has lost chunks nor an update that arrives after the next put may take the place of a readable object.
//
// Unlike the libraries it publishes metadata with an expected sequence, and never returns to a former name. So a delayed attempt cannot
// overwrite or remove later metadata.
type Objects struct {
	script
	spec    *plan.Script
	config  object
	current [objectNames]version
	// names has the last token of the subject of each object's metadata.
	names [objectNames]int
	// ids counts names, updates, uploads and downloads.
	ids int
	// abandoned has the subjects of failed uploads, whose chunks may arrive after their purge.
	abandoned map[string]bool
	// mayArriveLate is set once metadata or the purge of a current object had to be repeated. The first attempt could then take effect
	// while a rename has left the object without a name.
	mayArriveLate bool
	// purged has the IDs of the versions whose purge the servers have accepted and must not forget.
	purged map[int]bool
}

// version is one upload of an object. A deleted object has no chunks, and one that never existed has the ID 0.
type version struct {
	id, chunks int
	// description changes with each update of the metadata.
	description int
}

func (v version) subject() string    { return fmt.Sprint("$O.files.C.", v.id) }
func (v version) chunk(i int) []byte { return fmt.Appendf(nil, "%d/%-*d", v.id, chunkBytes, i) }

func (v version) metadata() []byte {
	if v.id == 0 {
		return nil
	}
	return encodeObject(object{"nuid": strconv.Itoa(v.id), "chunks": v.chunks, "deleted": v.chunks == 0, "description": v.description})
}

func metadataSubject(name int) string { return fmt.Sprint("$O.files.M.", name) }

func startObjects(e *scenario.Env) scenario.Running {
	client, p := e.Connect(""), e.Plan
	o := &Objects{script: script{client: client}, spec: p.Objects, abandoned: map[string]bool{}, purged: map[int]bool{}, config: object{
		"name": objectStream, "subjects": []string{"$O.files.C.>", "$O.files.M.>"}, "num_replicas": p.SafeReplicas(),
		"discard": "new", "allow_rollup_hdrs": true, "allow_direct": true,
	}}
	for i := range o.names {
		o.names[i] = o.nextID()
	}
	return o.run(o.story)
}

func (o *Objects) nextID() int {
	o.ids++
	return o.ids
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
	for i, v := range o.current {
		// These purges have waited through the last faults.
		if v.chunks > 0 && o.purged[v.id] {
			o.replace(i, o.upload(1))
		}
		o.purgeCurrent(o.current[i])
	}
	o.audit()
}

// step checks the metadata of an object, and then gets, updates, renames or puts the object.
func (o *Objects) step(r *keyed.Rand) {
	i := r.Below(objectNames)
	v := o.current[i]
	stored := o.lastOn(metadataSubject(o.names[i])).Message.Data
	o.expect(bytes.Equal(stored, v.metadata()), "object", "object %d is %q, want %q", o.names[i], stored, v.metadata())

	if v.chunks > 0 && r.Chance(500) {
		o.purgeCurrent(v)
		switch r.Below(4) {
		case 0:
			o.update(i)
		case 1:
			o.rename(i, false)
		case 2:
			o.rename(i, !o.mayArriveLate)
		}
		o.download(v)
		return
	}

	if r.Chance(250) {
		partial := o.upload(r.Below(2))
		partial.chunks++
		o.offerInVain(i, partial)
		o.purge(partial)
	}

	if r.Chance(500) {
		o.purge(v)
		o.purged[v.id] = true
	}
	o.replace(i, o.upload(r.Between(0, chunksMax)))

	if v.chunks > 0 && r.Chance(500) {
		v.description = o.nextID()
		o.offerInVain(i, v)
	}
}

// offerInVain publishes metadata for object i that names missing or replaced chunks, and checks that the object stays as it is.
func (o *Objects) offerInVain(i int, offered version) {
	const storeFailed = 10077
	subject, v := metadataSubject(o.names[i]), o.current[i]
	o.client.Ensure(scenario.Request{Subject: subject, Header: scenario.Header("Nats-Rollup: sub"), Body: offered.metadata()}, storeFailed)

	stored := o.lastOn(subject).Message.Data
	o.expect(bytes.Equal(stored, v.metadata()), "object-destroyed", "%s, which must be refused, has replaced %q", stored, v.metadata())
	if v.chunks > 0 {
		o.download(v)
	}
}

func (o *Objects) lastOn(filter string) *reply {
	return o.query(apiRequest("STREAM.MSG.GET."+objectStream, object{"last_by_subj": filter}), messageNotFound)
}

// upload publishes the chunks of a new version. If one fails, it purges them and starts over.
func (o *Objects) upload(chunks int) version {
	for {
		v := version{id: o.nextID(), chunks: chunks}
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

// replace makes v the current version of object i, and purges the previous version unless that has been done.
func (o *Objects) replace(i int, v version) {
	previous := o.current[i]
	o.current[i] = v
	o.writeMetadata(i)
	if o.purged[previous.id] {
		return
	}
	if previous.chunks > 0 {
		o.offerInVain(i, previous) // an update that overlaps the put
	}
	o.purge(previous)
}

// update writes other metadata for the same chunks.
func (o *Objects) update(i int) {
	o.current[i].description = o.nextID()
	o.writeMetadata(i)
}

// rename writes the metadata under a new name, and purges the old name. The library for Rust purges first.
func (o *Objects) rename(i int, purgesFirst bool) {
	purge := apiRequest("STREAM.PURGE."+objectStream, object{"filter": metadataSubject(o.names[i])})
	o.names[i] = o.nextID()
	if purgesFirst {
		o.client.Ensure(purge)
		o.writeMetadata(i)
	} else {
		o.writeMetadata(i)
		o.client.Ensure(purge)
	}
}

func (o *Objects) writeMetadata(i int) {
	// The expectation covers all names, because a rename leaves nothing under the old name that could stop a delayed attempt.
	const allMetadata = "$O.files.M.>"
	header := fmt.Appendf(nil, "NATS/1.0\r\nNats-Rollup: sub\r\nNats-Expected-Last-Subject-Sequence: %d\r\n"+
		"Nats-Expected-Last-Subject-Sequence-Subject: %s\r\n\r\n", o.lastOn(allMetadata).Message.Seq, allMetadata)
	write := scenario.Request{Subject: metadataSubject(o.names[i]), Header: header, Body: o.current[i].metadata()}
	if answer := o.client.Request(write); !answer.Succeeded() {
		o.mayArriveLate = true
		o.client.Ensure(write, wrongLastSequence)
	}
}

func (o *Objects) purge(v version) {
	o.client.Ensure(apiRequest("STREAM.PURGE."+objectStream, object{"filter": v.subject()}))
}

// purgeCurrent sends the cleanup of an upload whose metadata was stored. Servers may have restarted since, and leaders changed.
func (o *Objects) purgeCurrent(v version) {
	if v.chunks == 0 {
		return
	}
	purge := apiRequest("STREAM.PURGE."+objectStream, object{"filter": v.subject()})
	var result struct{ Purged int }
	if answer := o.client.Request(purge); !answer.Succeeded() || !answer.Decode(&result) {
		o.mayArriveLate = true
		result.Purged = scenario.Query[struct{ Purged int }](o.client, purge).Purged
	}
	o.expect(result.Purged == 0, "object-destroyed", "a purge has removed %d chunks of the current object %s", result.Purged, v.metadata())
	o.purged[v.id] = true
}

// download reads the chunks of a version, and starts over with a new consumer if deliveries were lost.
func (o *Objects) download(v version) {
	filter := object{"subjects_filter": v.subject()}
	info := scenario.Query[struct {
		State struct{ Subjects map[string]int }
	}](o.client, apiRequest("STREAM.INFO."+objectStream, filter))
	held := info.State.Subjects[v.subject()]
	o.expect(held == v.chunks, "object-destroyed", "the store holds %d chunks of the current object %s", held, v.metadata())
	if held != v.chunks {
		return // no download would ever end
	}

	for complete := false; !complete; {
		complete = o.tryDownload(v)
		o.client.Retry()
	}
}

// tryDownload waits for the last chunk or for a timeout, whichever comes first.
func (o *Objects) tryDownload(v version) (complete bool) {
	o.client.Await(o.client.WhenReady)
	inbox, received := fmt.Sprint("_O.", o.nextID()), 0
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
	for slot, v := range o.current {
		for i := range v.chunks {
			want = append(want, v.subject()+" "+string(v.chunk(i)))
		}
		if v.id != 0 {
			want = append(want, metadataSubject(o.names[slot])+" "+string(v.metadata()))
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
