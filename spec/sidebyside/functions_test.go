package sidebyside

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	_ "time/tzdata" // for machines without a time zone database
	_ "unsafe"      // for go:linkname

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/schedule"
	"weir/model/subject"
)

// The tests in this file compare pure functions with their counterparts in nats-server and nats.go. That tries far more inputs than
// requests could, and times that are years away.

// forInputs calls compare ten times for each sequence of a run, and at least 3,000 times. It gets a sequence without servers to draw from.
func forInputs(t *testing.T, compare func(s *sequence)) {
	s := &sequence{random: rand.New(rand.NewPCG(1, 0))}
	for range max(10*number(t, "SIDE_BY_SIDE", 0), 3000) {
		compare(s)
	}
}

// same fails the test unless both results print alike.
func same(t *testing.T, input, got, want any) {
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Helper()
		t.Fatalf("%q\nweir:      %v\nreference: %v", input, got, want)
	}
}

// drawJoined joins one to four of the parts.
func (s *sequence) drawJoined(separator string, parts ...string) string {
	drawn := make([]string, 1+s.random.IntN(4))
	for i := range drawn {
		drawn[i] = pick(s, parts...)
	}
	return strings.Join(drawn, separator)
}

func (s *sequence) drawPattern() string {
	return s.drawJoined(".", "a", "b", "*", "*") + pick(s, "", ".>")
}

// drawMatch draws a subject that matches a pattern.
func (s *sequence) drawMatch(pattern string) string {
	for strings.Contains(pattern, "*") {
		pattern = strings.Replace(pattern, "*", pick(s, "a", "b", "c-d-e"), 1)
	}
	return strings.Replace(pattern, ">", s.drawJoined(".", "a", "b"), 1)
}

//go:linkname referenceSchedule github.com/nats-io/nats-server/v2/server.parseMsgSchedule
func referenceSchedule(pattern string, zone *time.Location, after int64) (next time.Time, repeats, ok bool)

func TestSchedulesAreDueAlike(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		forInputs(t, func(s *sequence) {
			fields := []string{
				pick(s, "0", "*", "*/7", "5,50"), pick(s, "0", "*", "10-20/5", "30/9"), pick(s, "0", "*", "2", "1-3,23"),
				pick(s, "*", "?", "1", "29", "31", "*/10"), pick(s, "*", "*", "feb", "3,OCT", "apr-6"), pick(s, "*", "?", "sun", "1-5"),
			}
			if s.random.IntN(5) == 0 {
				fields[s.random.IntN(6)] = pick(s, "", "1,,2", "*/0", "x", "1-x", "5-1", "60", "1/x", "1-2-3", "1/2/3", "-1")
			}
			pattern := strings.Join(fields, " ")
			if s.random.IntN(5) == 0 {
				pattern = pick(s, "@yearly", "@monthly", "@weekly", "@daily", "@hourly", "@never", "@every 90m", "@at 2031-01-01T00:00:00Z")
			}
			// The rules of these zones for past years are the same in every version of the database.
			name := pick(s, "UTC", "Europe/Berlin", "America/New_York", "Asia/Kathmandu")
			after := time.Now().UnixNano() + s.random.Int64N(15*365*86400*second)
			zone, err := time.LoadLocation(name)
			if err != nil {
				t.Fatal(err)
			}
			want, _, valid := referenceSchedule(pattern, zone, after)
			hdr := []byte(withFields("", "Nats-Schedule: "+pattern+"\r\nNats-Schedule-Time-Zone: "+name+"\r\n"))
			next := func(timing schedule.Timing, _ bool, err error) (time.Time, bool) {
				if err != nil {
					return time.Time{}, false
				}
				return timing.Next(after, after)
			}
			got, ok := next(schedule.Frozen(hdr))
			same(t, list{pattern, time.Unix(0, after).In(zone)}, list{got, ok}, list{want, valid})

			// A leader differs on purpose where the clocks change: it makes up for a skipped time, and leaves out a repeated one.
			got, ok = next(schedule.Of(hdr))
			if !followsClockChange(got) && !followsClockChange(want) {
				same(t, list{pattern, time.Unix(0, after).In(zone)}, list{got, ok}, list{want, valid})
			}
		})
	})
}

// followsClockChange reports whether the offset of a time's zone has changed in the hour before that time.
func followsClockChange(t time.Time) bool {
	_, now := t.Zone()
	_, before := t.Add(-time.Hour).Zone()
	return now != before
}

func TestSubjectsMatchAlike(t *testing.T) {
	forInputs(t, func(s *sequence) {
		text := s.drawJoined(".", "a", "b", "*", ">", "", "a b", "a*")
		same(t, text, list{subject.Valid(text), subject.ValidLiteral(text)}, list{server.IsValidSubject(text), server.IsValidPublishSubject(text)})
		a, b := s.drawPattern(), s.drawPattern()
		literal := s.drawMatch(a)
		both, overlap := subject.Intersection(a, b)
		collide := server.SubjectsCollide(a, b)
		same(t, list{a, b}, list{overlap, subject.Tokenize(a).Overlaps(b)}, list{collide, collide})
		same(t, list{a, b, literal}, overlap && subject.Matches(literal, both), server.SubjectMatchesFilter(literal, b))
	})
}

// TestSubscriptionsMatchAlike adds and removes subscriptions in waves, hundreds of them on one pattern.
func TestSubscriptionsMatchAlike(t *testing.T) {
	type subscription struct {
		pattern string
		id      int
	}
	sublist, all, step := subject.NewSublist[int](), []subscription{}, 0
	forInputs(t, func(s *sequence) {
		sub := subscription{pick(s, "a.*", "a.*", s.drawPattern()), step}
		adds := step%620 < 300
		if step++; len(all) > 0 && s.random.IntN(100) == 0 == adds {
			sub = pick(s, all...)
		}
		if at := slices.Index(all, sub); adds {
			sublist.Insert(sub.pattern, sub.id)
			all = append(all, sub)
		} else if same(t, sub.pattern, sublist.Remove(sub.pattern, sub.id), at >= 0); at >= 0 {
			all = slices.Delete(all, at, at+1)
		}
		var want []int
		literal := s.drawMatch(sub.pattern)
		for _, sub := range all {
			if server.SubjectMatchesFilter(literal, sub.pattern) {
				want = append(want, sub.id)
			}
		}
		got := sublist.Match([]byte(literal), nil)
		slices.Sort(got)
		slices.Sort(want)
		same(t, literal, list{got, len(sublist.All())}, list{want, len(all)})
	})
}

func TestImportsAreRenamedAlike(t *testing.T) {
	forInputs(t, func(s *sequence) {
		tokens := []string{"x", "$1", "{{wildcard(2)}}", pick(s, "y", "$3", "")}
		s.random.Shuffle(len(tokens), func(i, j int) { tokens[i], tokens[j] = tokens[j], tokens[i] })
		there, here := s.drawPattern(), strings.Join(tokens[s.random.IntN(3):], ".")+pick(s, "", ".>")
		want, refused := server.NewSubjectTransformStrict(there, here)
		got, err := subject.NewRenaming(there, here)
		if same(t, list{there, here}, err == nil, refused == nil); err != nil {
			return
		}
		remote := s.drawMatch(got.There())
		local := want.TransformSubject(remote)
		same(t, list{there, here, remote},
			list{string(got.AppendHere(nil, []byte(remote))), string(got.AppendThere(nil, []byte(local))), subject.Matches(local, got.Here())},
			list{local, remote, true})
	})
}

func (s *sequence) drawFunction() string {
	name := pick(s, "wildcard", "Wildcard", "partition", "splitFromLeft", "SplitFromRight", "sliceFromLeft", "slicefromright", "split", "left",
		"Right", "random", "other", "WILDCARD")
	args := pick(s, "1", "1,1", "2,2", "1, 2", "2,-", " 1 ,3", "1,", "", "0", "3", "x", "1,x y", "4,1,2", "1,1,1,1", "-1,2", "99999999999")
	return pick(s, "{{"+name+"("+args+")}}", "{{ "+name+" ("+args+") }}", "{{"+name+"}}")
}

func TestSubjectsAreTransformedAlike(t *testing.T) {
	forInputs(t, func(s *sequence) {
		source := pick(s, "*.*", "*.*", s.drawPattern(), s.drawPattern(), ">", "")
		destination := pick(s, s.drawFunction(), s.drawJoined(".", s.drawFunction(), "$1", "x", "$2", "$x", ">", "*", "{{}}", "", "a b"))
		destination += pick(s, "", "", ".>")
		mapping, err := subject.NewMapping(source, destination)
		if same(t, list{source, destination}, err, server.ValidateMapping(source, destination)); mapping == nil {
			return
		}
		reference, err := server.NewSubjectTransform(source, destination)
		if err != nil {
			t.Fatal(err)
		}
		literal := pick(s, s.drawMatch(cmp.Or(source, ">")), s.drawJoined(".", "a", "b", "abcde", "a-b-c", "-x", "long--token", "*"))
		want, err := reference.Match(literal)
		if err != nil || !subject.ValidLiteral(want) {
			want = "" // no subscription could match a subject with an empty token
		}
		got, mapped := mapping.Append(nil, []byte(literal), s.random.Uint32())
		if !strings.Contains(destination, "random") {
			same(t, list{source, destination, literal}, list{string(got), mapped}, list{want, want != ""})
		}
		same(t, list{destination, want}, subject.Matches(want, subject.DestinationPattern(destination)), want != "")
	})
}

// TestHeadersAreReadAlike compares with nats.go what a header says, and what remains of it without a reserved field.
func TestHeadersAreReadAlike(t *testing.T) {
	forInputs(t, func(s *sequence) {
		hdr := []byte("NATS/1.0" + pick(s, "", "", " 503", " 408 Request Timeout", " abc") + "\r\n" +
			s.drawJoined("\r\n", "A: 1", "A:2", "A:", "BA: 3", "B: A: 4", "a: 5", "C D: 6") + "\r\n\r\n")
		want, err := nats.DecodeHeadersMsg(hdr)
		code, description := header.Status(hdr)
		same(t, hdr, list{string(code), string(description), string(header.Get(hdr, "A")), nil},
			list{want.Get("Status"), want.Get("Description"), want.Get("A"), err})
		got, err := nats.DecodeHeadersMsg(header.Append(header.Without(hdr, "A"), "A", "own"))
		same(t, hdr, list{got["A"], got["a"], got["B"], got["BA"], err}, list{list{"own"}, list{}, want["B"], want["BA"], nil})
	})
}

// TestRepliesAreEncodedAlike compares the hand-written JSON encoders with the encoding of the reference server's types.
func TestRepliesAreEncodedAlike(t *testing.T) {
	forInputs(t, func(s *sequence) {
		name := s.drawJoined("", "a", "é", `"`, `\`, "<", "\b", "\f", "\n", "\r", "\t", "\x01", "\xff", "\u2028")
		seq, domain := s.random.Uint64(), pick(s, "", "hub")
		same(t, name, decoded(string(jsapi.AppendPubAck(nil, jsapi.PubAck{Stream: name, Seq: seq, Domain: domain}))),
			decoded(encode(server.PubAck{Stream: name, Sequence: seq, Domain: domain})))
		want := encode(server.StreamState{Subjects: map[string]uint64{name: seq, "b": 1}, FirstTime: time.Unix(0, s.random.Int64()).UTC()})
		var state jsapi.StreamState
		err := json.Unmarshal([]byte(want), &state)
		same(t, want, list{decoded(encode(&state)), err}, list{decoded(want), nil})
	})
}
