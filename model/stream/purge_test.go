package stream

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/model/stream/internal/index"
	"weir/model/stream/internal/section"
	"weir/model/stream/internal/uploads"
)

// objectStore is the machine of the object store b.
type objectStore struct {
	*Machine
	now time.Duration
	// result is that of the last command.
	result effect.Effect
}

func newObjectStore(version rules.Version) *objectStore {
	config := unlimited()
	config.Name, config.Subjects, config.AllowRollup = "OBJ_b", []string{"$O.b.>"}, true
	return &objectStore{Machine: New(Options{Account: "A", Name: config.Name, Config: &config, Version: version})}
}

// apply returns the count in the result of a command.
func (s *objectStore) apply(c command.Command) (count uint64) {
	var out effect.List
	s.Apply(s.Applied()+1, command.Append(command.AppendHeader(nil, int64(s.now), 0), &c), &out)
	for i := range out.Effects {
		if e := &out.Effects[i]; e.Kind == effect.Result {
			s.result, count = *e, e.Count
		}
	}
	return count
}

func (s *objectStore) publish(subject, payload string) {
	s.apply(command.Command{Kind: command.Publish, Subject: []byte("$O.b." + subject), Payload: []byte(payload)})
}

// put uploads two chunks and their metadata.
func (s *objectStore) put(name, upload string) {
	s.publish("C."+upload, "first")
	s.publish("C."+upload, "second")
	s.publish("M."+name, fmt.Sprintf(`{"nuid":%q,"chunks":2}`, upload))
}

func (s *objectStore) purgeSubject(subject string) uint64 {
	return s.apply(command.PurgeArgs{Filter: "$O.b." + subject}.Command())
}

func TestPurgeSparesChunksWhileTheirObjectIsCurrent(t *testing.T) {
	for _, c := range []struct {
		name   string
		then   func(*objectStore)
		purged uint64
	}{
		{name: "current", purged: 0, then: func(s *objectStore) { s.put("other", "v") }},
		{name: "a year old", purged: 0, then: func(s *objectStore) { s.now += year }},
		{name: "renamed", purged: 0, then: func(s *objectStore) {
			s.publish("M.renamed", `{"nuid":"u","chunks":2}`)
			s.purgeSubject("M.o")
		}},
		{name: "replaced", purged: 2, then: func(s *objectStore) { s.put("o", "v") }},
		{name: "deleted", purged: 2, then: func(s *objectStore) { s.publish("M.o", `{"nuid":"u","chunks":2,"deleted":true}`) }},
		{name: "without metadata", purged: 2, then: func(s *objectStore) { s.purgeSubject("M.o") }},
		{name: "incomplete metadata is refused", purged: 0, then: func(s *objectStore) { s.publish("M.o", `{"nuid":"u","chunks":3}`) }},
		{name: "first chunk gone", purged: 1, then: func(s *objectStore) { s.apply(command.DeleteMsgArgs{Seq: 1}.Command()) }},
	} {
		s := newObjectStore(rules.Latest)
		s.put("o", "u")
		c.then(s)
		s.Machine = copyOf(t, s.Machine)
		if got := s.purgeSubject("C.u"); got != c.purged {
			t.Errorf("%s: purged %d chunks, want %d", c.name, got, c.purged)
		}
	}
}

// chunksOf returns the number of stored chunks of an upload.
func (s *objectStore) chunksOf(upload string) uint64 {
	id := s.index.Subjects.Find([]byte("$O.b.C." + upload))
	if id == index.NoSubject {
		return 0
	}
	return s.index.Subjects.Seqs(id).Len()
}

func TestSparedPurgeWaitsWhileMetadataNamesItsChunks(t *testing.T) {
	type step = func(*objectStore)
	publish := func(subject, payload string) step { return func(s *objectStore) { s.publish(subject, payload) } }
	purge := func(subject string) step { return func(s *objectStore) { s.purgeSubject(subject) } }
	remove := func(seq uint64) step {
		return func(s *objectStore) { s.apply(command.DeleteMsgArgs{Seq: seq}.Command()) }
	}
	put := func(name string) step { return func(s *objectStore) { s.put(name, "v") } }
	const same = `{"nuid":"u","chunks":2}`
	twoDays := func(s *objectStore) { s.now += 48 * time.Hour }

	for _, c := range []struct {
		name  string
		steps []step
		left  uint64
	}{
		{name: "another object", left: 2, steps: []step{put("other"), purge("M.other")}},
		{name: "two days", left: 2, steps: []step{twoDays, put("other")}},
		{name: "updated", left: 2, steps: []step{publish("M.o", same)}},
		{name: "updated, old metadata deleted", left: 2, steps: []step{publish("M.o", same), remove(3)}},
		{name: "renamed", left: 2, steps: []step{publish("M.p", same), purge("M.o")}},
		{name: "renamed, old name reused", left: 2, steps: []step{publish("M.p", same), put("o")}},
		{name: "renamed after two days", left: 2, steps: []step{twoDays, publish("M.p", same), purge("M.o")}},
		{name: "renamed as in Rust", left: 2, steps: []step{purge("M.o"), publish("M.p", same)}},
		{name: "a message deleted during that rename", left: 2, steps: []step{put("other"), purge("M.o"), remove(4), publish("M.p", same)}},
		{name: "second name replaced", left: 2, steps: []step{publish("M.p", same), put("p"), purge("C.u")}},
		{name: "second name replaced after two days", left: 2, steps: []step{publish("M.p", same), twoDays, put("p")}},
		{name: "metadata purged by a wildcard", left: 2, steps: []step{purge("M.>")}},
		{name: "metadata deleted", left: 2, steps: []step{remove(3)}},
		{name: "replacement refused", left: 2, steps: []step{publish("C.v", "x"), publish("M.o", `{"nuid":"v","chunks":2}`)}},

		{name: "replaced", left: 0, steps: []step{put("o")}},
		{name: "replaced by an empty object", left: 0, steps: []step{publish("M.o", `{"nuid":"v","chunks":0}`)}},
		{name: "replaced after two days", left: 0, steps: []step{twoDays, put("o")}},
		{name: "purged twice and replaced", left: 0, steps: []step{purge("C.u"), put("o")}},
		{name: "updated and replaced", left: 0, steps: []step{publish("M.o", same), put("o")}},
		{name: "renamed and replaced", left: 0, steps: []step{publish("M.p", same), purge("M.o"), put("p")}},
		{name: "first chunk gone and replaced", left: 0, steps: []step{remove(1), put("o")}},
		{name: "last chunk gone and replaced", left: 0, steps: []step{remove(2), put("o")}},
		{name: "deleted", left: 0, steps: []step{publish("M.o", `{"nuid":"u","chunks":2,"deleted":true}`)}},
		{name: "both names replaced", left: 0, steps: []step{publish("M.p", same), put("p"), put("o")}},
		{name: "renamed as in Rust and replaced", left: 0, steps: []step{purge("M.o"), publish("M.p", same), put("p")}},
		{name: "metadata purged, and the chunks again", left: 0, steps: []step{purge("M.o"), purge("C.u")}},

		{name: "new chunk", left: 1, steps: []step{publish("C.u", "new")}},
		{name: "new version on the same subject", left: 1, steps: []step{publish("C.u", "new"), publish("M.o", `{"nuid":"u","chunks":1}`)}},
		{name: "new chunk, then replaced", left: 1, steps: []step{publish("C.u", "new"), put("o")}},
	} {
		s := newObjectStore(rules.Latest)
		s.put("o", "u")
		s.purgeSubject("C.u")
		for _, take := range c.steps {
			s.Machine = copyOf(t, s.Machine)
			take(s)
		}
		if got := s.chunksOf("u"); got != c.left {
			t.Errorf("%s: %d chunks are left, want %d", c.name, got, c.left)
		}
	}
}

func TestPostponedPurgeIsInTheDigestFromVersion15(t *testing.T) {
	for version, postpones := range map[rules.Version]bool{rules.V14: false, rules.V15: true} { // order-free: separate stores
		spared, other := newObjectStore(version), newObjectStore(version)
		spared.put("o", "u")
		other.put("o", "u")
		spared.MarkClean()
		spared.purgeSubject("C.u")
		other.purgeSubject("C.nothing")

		differs := spared.Digest() != other.Digest()
		dirty := slices.Contains(spared.DirtySections(nil), section.Postponed)
		spared.put("o", "v")
		purged := spared.chunksOf("u") == 0
		if differs != postpones || dirty != postpones || purged != postpones {
			t.Errorf("version %v: the digest differs: %t, the section is dirty: %t, purged: %t", version, differs, dirty, purged)
		}
	}
}

func TestObjectStoreForgetsTheOldestPostponedPurge(t *testing.T) {
	s := newObjectStore(rules.Latest)
	for i := range PostponedPurgesMax + 1 {
		s.put(fmt.Sprint(i), fmt.Sprint(i))
		s.purgeSubject(fmt.Sprint("C.", i))
	}
	if s.result.LastSeq != 3 || s.postponed.Len() != uploads.PostponedMax {
		t.Errorf("%d purges wait, and that for message %d is reported as forgotten", s.postponed.Len(), s.result.LastSeq)
	}

	s.Machine = copyOf(t, s.Machine)
	s.put("0", "new0")
	s.put("1", "new1")
	if first, second := s.chunksOf("0"), s.chunksOf("1"); first != 2 || second != 0 {
		t.Errorf("%d chunks of the first upload are left and %d of the second, want 2 and 0", first, second)
	}
}

func TestPurgeOfTooLongASubjectIsNotSpared(t *testing.T) {
	for excess, purged := range []uint64{0, 2} {
		s := newObjectStore(rules.Latest)
		upload := strings.Repeat("u", uploads.ChunkSubjectBytesMax-len("$O.b.C.")+excess)
		s.put("o", upload)
		if got := s.purgeSubject("C." + upload); got != purged {
			t.Errorf("%d bytes too long: purged %d chunks, want %d", excess, got, purged)
		}
	}
}

// A mirror that follows a recreated origin assigns sequences for the second time.
func TestMirrorOfObjectStoreStartsOver(t *testing.T) {
	for _, version := range []rules.Version{rules.V14, rules.Latest} {
		config := unlimited()
		config.Name, config.Mirror = "OBJ_b", &jsapi.StreamSource{Name: "OBJ_origin"}
		s := &objectStore{Machine: New(Options{Account: "A", Name: config.Name, Config: &config, Version: version})}
		for incarnation := uint64(1); incarnation <= 2; incarnation++ {
			s.apply(command.PurgeArgs{}.Command())
			s.apply(command.FollowArgs{Incarnation: incarnation, Previous: incarnation - 1}.Command())
			for after, m := range [][2]string{{"C.u", "x"}, {"M.o", `{"nuid":"u","chunks":1}`}} {
				origin := command.Origin{Incarnation: incarnation, After: uint64(after), Seq: uint64(after) + 1}
				s.apply(command.Command{Kind: command.Copy, Origin: origin, Subject: []byte("$O.b." + m[0]), Payload: []byte(m[1])})
			}
			s.purgeSubject("C.u")
			s.Machine = copyOf(t, s.Machine)
		}
		if s.chunksOf("u") != 1 || version == rules.Latest && s.uploads.Len() != 1 {
			t.Errorf("version %v: %d chunks and %d uploads", version, s.chunksOf("u"), s.uploads.Len())
		}
	}
}

func TestOtherPurgesRemoveChunksOfNewObjects(t *testing.T) {
	for _, c := range []struct {
		version rules.Version
		args    command.PurgeArgs
		purged  uint64
	}{
		{version: rules.Latest, purged: 3},
		{version: rules.Latest, args: command.PurgeArgs{Filter: "$O.b.C.*"}, purged: 2},
		{version: rules.Latest, args: command.PurgeArgs{Filter: "$O.b.C.u", Below: 9}, purged: 2},
		{version: rules.Latest, args: command.PurgeArgs{Filter: "$O.b.C.u", Keep: 1}, purged: 1},
		{version: rules.V13, args: command.PurgeArgs{Filter: "$O.b.C.u"}, purged: 2},
	} {
		s := newObjectStore(c.version)
		s.put("o", "u")
		if got := s.apply(c.args.Command()); got != c.purged {
			t.Errorf("%+v: purged %d", c, got)
		}
	}
}

func TestPurgeSparesAnOldObjectFromVersion16(t *testing.T) {
	for _, c := range []struct {
		version      rules.Version
		age          time.Duration
		laterUploads int
		purged       uint64
	}{
		{version: rules.V15, age: day - 1, laterUploads: 16383, purged: 0},
		{version: rules.V15, age: day, purged: 2},
		{version: rules.V15, laterUploads: 16384, purged: 2},
		{version: rules.Latest, age: day, laterUploads: 16384, purged: 0},
	} {
		s := newObjectStore(c.version)
		s.put("o", "u")
		for i := range c.laterUploads {
			s.put(fmt.Sprint(i), fmt.Sprint(i))
		}
		s.now += c.age
		s.Machine = copyOf(t, s.Machine)
		if got := s.purgeSubject("C.u"); got != c.purged {
			t.Errorf("%+v: purged %d chunks", c, got)
		}
	}
}

func TestObjectStoreForgetsTheUploadsThatAreGone(t *testing.T) {
	s := newObjectStore(rules.Latest)
	s.put("old", "u")
	for i := range 1000 {
		s.put("busy", fmt.Sprint(i))
		s.purgeSubject(fmt.Sprint("C.", i-1))
	}
	if remembered, purged := s.uploads.Len(), s.purgeSubject("C.u"); remembered > 7 || purged != 0 {
		t.Errorf("two objects have %d uploads, and %d chunks of the old one were purged", remembered, purged)
	}

	for i := range 1000 {
		s.put(fmt.Sprint(i), fmt.Sprint("many", i))
	}
	s.apply(command.PurgeArgs{}.Command())
	s.put("only", "v")
	if s.uploads.Len() != 1 {
		t.Errorf("one object has %d uploads", s.uploads.Len())
	}
}

func TestLateUpdateDoesNotBringAnOldVersionBack(t *testing.T) {
	const update, deleted = `{"nuid":"u","chunks":2}`, `{"nuid":"u","deleted":true}`
	for _, c := range []struct {
		name    string
		version rules.Version
		// meanwhile follows the put of the upload u as the object o. Then the update is published as the object p if renames is set.
		meanwhile        func(*objectStore)
		renames, refused bool
	}{
		{name: "replaced", refused: true, meanwhile: func(s *objectStore) { s.put("o", "v") }},
		{name: "emptied", refused: true, meanwhile: func(s *objectStore) { s.publish("M.o", `{"nuid":"v","chunks":0}`) }},
		{name: "deleted", refused: true, meanwhile: func(s *objectStore) { s.publish("M.o", deleted) }},
		{name: "replaced in a busy store", refused: true, meanwhile: func(s *objectStore) {
			s.purgeSubject("M.o")
			for i := range 100 {
				s.put("o", fmt.Sprint(i))
			}
		}},
		{name: "old entry", version: rules.V15, meanwhile: func(s *objectStore) { s.put("o", "v") }},
		{name: "updated", meanwhile: func(s *objectStore) { s.publish("M.o", update) }},
		{name: "renamed as in Rust", renames: true, meanwhile: func(s *objectStore) { s.purgeSubject("M.o") }},
		{name: "renamed to a deleted name", renames: true, meanwhile: func(s *objectStore) { s.publish("M.p", `{"nuid":"v","deleted":true}`) }},
	} {
		s := newObjectStore(cmp.Or(c.version, rules.Latest))
		s.put("o", "u")
		c.meanwhile(s)
		s.Machine = copyOf(t, s.Machine)
		if c.renames {
			s.publish("M.p", update)
		} else {
			s.publish("M.o", update)
		}
		if err := s.result.Err; (err != nil) != c.refused || c.refused && err.Description != jsapi.ObjectReplaced {
			t.Errorf("%s: the update gets the error %v", c.name, err)
		}
	}
}

func TestSlowPutReplacesAFasterOne(t *testing.T) {
	s := newObjectStore(rules.Latest)
	s.publish("C.slow", "x")
	s.put("o", "fast")
	s.publish("M.o", `{"nuid":"slow","chunks":1}`)
	if s.result.Err != nil {
		t.Error(s.result.Err)
	}
}
