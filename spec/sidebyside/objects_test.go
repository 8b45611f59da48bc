package sidebyside

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"weir/model/jsapi"
	"weir/spec/gate"
)

// Each client library writes the chunks, the metadata and the purges of an object in an order of its own. These scripts draw any order,
// and check after every call that both servers hold the same messages. There are two exceptions, which docs/differences.md names:
//
//   - Weir refuses metadata that names missing or replaced chunks. That call fails, so the script ends there.
//   - Weir postpones a purge of chunks while current metadata names them, because the purge may be the cleanup after a lost PubAck.
//     The purge goes on waiting if a request removes that metadata, because a rename may begin with that.

func TestObjectStoresHoldTheSameData(t *testing.T) {
	for _, servers := range []int{1, 3} {
		t.Run(fmt.Sprint(servers, " servers"), func(t *testing.T) {
			seeds := gate.Sample(t, uint64(number(t, "SIDE_BY_SIDE", 100)))
			synctest.Test(t, func(t *testing.T) {
				p := startPairWith(t, settings{servers: servers})
				defer p.reference.close()
				carriedOut := 0
				for seed := range seeds {
					s := &objectScript{sequence: &sequence{pair: p, random: rand.New(rand.NewPCG(seed, 0))}, t: t}
					s.run()
					carriedOut += s.carriedOut
				}
				if carriedOut == 0 {
					t.Error("no script has seen a postponed purge carried out")
				}
			})
		})
	}
}

// objectScript is a random script for the object store O.
type objectScript struct {
	*sequence
	t *testing.T
	// stored has each message that the servers have acknowledged, by its sequence.
	stored map[uint64]objectMessage
	// held are the sequences of the messages that the reference server holds, and postponed those that only Weir holds.
	held, postponed []uint64
	// renaming has the subjects of postponed chunks whose metadata a request has removed, until newer metadata names them.
	renaming map[string]bool
	// carriedOut counts the calls after which Weir no longer held a message that it had kept.
	carriedOut int
	refused    bool
}

// objectMessage is a chunk or metadata. names is the subject of the chunks that metadata names, or "".
type objectMessage struct{ subject, names string }

func (s *objectScript) run() {
	s.stored, s.renaming = map[uint64]objectMessage{}, map[string]bool{}
	s.createReplicated("OBJ_O", `"subjects":["$O.O.C.>","$O.O.M.>"],"discard":"new","allow_rollup_hdrs":true,"storage":"memory"`)
	for range 30 {
		pick(s.sequence, s.chunk, s.chunk, s.metadata, s.metadata, s.purgeChunks, s.purgeChunks, s.put, s.removeOtherwise)()
		if s.refused {
			break
		}
		if s.random.IntN(15) == 0 {
			s.moveLeader("OBJ_O")
		}
	}
	s.forget()
}

// ask makes a request of both servers, and returns their responses.
func (s *objectScript) ask(subject, header, body string) (want, got string) {
	s.reference.read(caller)
	s.weir.read(caller)
	s.send(caller, publication(subject, "reply.object", header, body))
	s.sleep(pause)

	reference, weir := deliveries(s.t, s.reference.read(caller)), deliveries(s.t, s.weir.read(caller))
	if len(reference) != 1 || len(weir) != 1 {
		s.fail("%s is answered with %v by the reference server, and with %v by Weir", subject, reference, weir)
	}
	return reference[0].body, weir[0].body
}

func (s *objectScript) fail(format string, args ...any) {
	s.t.Fatalf("%s\n%s", strings.Join(s.trace, "\n"), fmt.Sprintf(format, args...))
}

// call makes a request that changes the store, and compares the messages afterwards. m describes the message if it is a publish.
func (s *objectScript) call(subject, header, body string, m objectMessage) {
	s.trace = append(s.trace, fmt.Sprintf("%s %q %s", subject, header, body))
	want, got := s.ask(subject, header, body)
	if s.refused = strings.Contains(got, jsapi.ChunksMissing) || strings.Contains(got, jsapi.ObjectReplaced); s.refused {
		return
	}
	if strings.Contains(want+got, `"error"`) {
		s.fail("the reference server answers %s, and Weir %s", want, got)
	}
	if m.subject != "" {
		s.stored[uint64(len(s.stored))+1] = m
		delete(s.renaming, m.names)
	}
	s.compareMessages(m.subject == "")
}

func (s *objectScript) compareMessages(afterRemoval bool) {
	want, got := s.ask("$JS.API.STREAM.INFO.OBJ_O", "", `{"deleted_details":true}`)
	before := s.held
	s.held = s.sequencesIn(want)
	for _, seq := range before {
		if chunks := s.stored[seq].names; afterRemoval && !slices.Contains(s.held, seq) && s.isPostponed(chunks) {
			s.renaming[chunks] = true
		}
	}
	weir := s.sequencesIn(got)
	if slices.ContainsFunc(s.held, func(seq uint64) bool { return !slices.Contains(weir, seq) }) {
		s.fail("Weir holds the messages %v, and lacks some of %v", weir, s.held)
	}

	if slices.ContainsFunc(s.postponed, func(seq uint64) bool { return !slices.Contains(weir, seq) }) {
		s.carriedOut++
	}
	s.postponed = slices.DeleteFunc(weir, func(seq uint64) bool { return slices.Contains(s.held, seq) })
	maps.DeleteFunc(s.renaming, func(chunks string, _ bool) bool { return !s.isPostponed(chunks) })
	for _, seq := range s.postponed {
		subject := s.stored[seq].subject
		if !s.isNamed(subject) && !s.renaming[subject] {
			s.fail("only Weir holds message %d on %s, which no current metadata names", seq, subject)
		}
		if s.count(subject) > 0 {
			s.fail("only Weir holds message %d on %s, in front of newer chunks", seq, subject)
		}
	}
}

// sequencesIn returns the sequences of the messages that the info of the store shows.
func (s *objectScript) sequencesIn(response string) (seqs []uint64) {
	var info jsapi.StreamInfoResponse
	if err := json.Unmarshal([]byte(response), &info); err != nil || info.Error != nil {
		s.fail("the info is %s: %v", response, err)
	}
	for seq := max(info.State.FirstSeq, 1); seq <= info.State.LastSeq; seq++ {
		if !slices.Contains(info.State.Deleted, seq) {
			seqs = append(seqs, seq)
		}
	}
	if uint64(len(seqs)) != info.State.Msgs || info.State.LastSeq != uint64(len(s.stored)) {
		s.fail("after %d publishes, the info is %s", len(s.stored), response)
	}
	return seqs
}

// isNamed reports whether the last message of some object names a subject of chunks.
func (s *objectScript) isNamed(chunks string) bool {
	current := map[string]string{}
	for _, seq := range s.held {
		current[s.stored[seq].subject] = s.stored[seq].names
	}
	return slices.Contains(slices.Sorted(maps.Values(current)), chunks)
}

// count returns the number of messages that the reference server holds on a subject.
func (s *objectScript) count(subject string) (n int) {
	for _, seq := range s.held {
		if s.stored[seq].subject == subject {
			n++
		}
	}
	return n
}

func (s *objectScript) drawUpload() string { return pick(s.sequence, "u", "v", "w") }
func (s *objectScript) drawName() string   { return pick(s.sequence, "a", "b") }

func (s *objectScript) chunk() { s.publishChunk(s.drawUpload()) }

func (s *objectScript) publishChunk(upload string) {
	subject := "$O.O.C." + upload
	s.call(subject, "", "x", objectMessage{subject: subject})
}

// metadata ends an upload, or updates, renames or deletes an object.
func (s *objectScript) metadata() {
	upload := s.drawUpload()
	// Metadata without chunks ends the script, so it has to be rare.
	if chunks := "$O.O.C." + upload; s.count(chunks) == 0 && !s.isPostponed(chunks) && s.random.IntN(10) > 0 {
		s.publishChunk(upload)
	}
	s.publishMetadata(upload, s.random.IntN(5) == 0)
}

// isPostponed reports whether only Weir holds messages on a subject.
func (s *objectScript) isPostponed(chunks string) bool {
	return slices.ContainsFunc(s.postponed, func(seq uint64) bool { return s.stored[seq].subject == chunks })
}

func (s *objectScript) publishMetadata(upload string, deleted bool) {
	chunks := "$O.O.C." + upload
	m := objectMessage{subject: "$O.O.M." + s.drawName(), names: chunks}
	if deleted {
		m.names = ""
	}
	header := pick(s.sequence, withFields("", "Nats-Rollup: sub\r\n"), withFields("", "Nats-Rollup: sub\r\n"), "")
	s.call(m.subject, header, encode(object{"nuid": upload, "chunks": max(s.count(chunks), 1), "deleted": deleted}), m)
}

func (s *objectScript) put() {
	upload := s.drawUpload()
	s.publishChunk(upload)
	s.publishMetadata(upload, false)
}

func (s *objectScript) purge(request object) {
	s.call("$JS.API.STREAM.PURGE.OBJ_O", "", encode(request), objectMessage{})
}

func (s *objectScript) purgeChunks() { s.purge(object{"filter": "$O.O.C." + s.drawUpload()}) }

func (s *objectScript) removeOtherwise() {
	if len(s.held) > 0 && s.random.IntN(3) == 0 {
		s.call("$JS.API.STREAM.MSG.DELETE.OBJ_O", "", encode(object{"seq": pick(s.sequence, s.held...)}), objectMessage{})
		return
	}
	s.purge(pick(s.sequence,
		object{"filter": "$O.O.M." + s.drawName()}, object{"filter": "$O.O.M." + s.drawName()}, object{"filter": "$O.O.M.>"},
		object{"filter": "$O.O.C.*"}, object{"filter": "$O.O.C." + s.drawUpload(), "keep": 1}))
}
