package stream

import (
	"fmt"
	"testing"
	"time"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/rules"
)

// objectStore is the machine of the object store b.
type objectStore struct {
	*Machine
	now time.Duration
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
			count = e.Count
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

func TestPurgeSparesChunksWhileTheirObjectIsNewAndCurrent(t *testing.T) {
	for _, c := range []struct {
		name   string
		then   func(*objectStore)
		purged uint64
	}{
		{name: "current", purged: 0, then: func(s *objectStore) { s.put("other", "v") }},
		{name: "almost a day old", purged: 0, then: func(s *objectStore) { s.now += 24*time.Hour - 1 }},
		{name: "renamed", purged: 0, then: func(s *objectStore) {
			s.publish("M.renamed", `{"nuid":"u","chunks":2}`)
			s.purgeSubject("M.o")
		}},
		{name: "a day old", purged: 2, then: func(s *objectStore) { s.now += 24 * time.Hour }},
		{name: "replaced", purged: 2, then: func(s *objectStore) { s.put("o", "v") }},
		{name: "deleted", purged: 2, then: func(s *objectStore) { s.publish("M.o", `{"nuid":"u","chunks":2,"deleted":true}`) }},
		{name: "without metadata", purged: 2, then: func(s *objectStore) { s.purgeSubject("M.o") }},
		{name: "incomplete", purged: 2, then: func(s *objectStore) { s.publish("M.o", `{"nuid":"u","chunks":3}`) }},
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

func TestObjectStoreRemembersABoundedNumberOfUploads(t *testing.T) {
	const remembered = 16384
	s := newObjectStore(rules.Latest)
	for i := range remembered + 1 {
		s.put(fmt.Sprint(i), fmt.Sprint(i))
	}
	s.Machine = copyOf(t, s.Machine)
	if first, second := s.purgeSubject("C.0"), s.purgeSubject("C.1"); first != 2 || second != 0 {
		t.Errorf("purged %d chunks of the first upload and %d of the second, want 2 and 0", first, second)
	}
}
