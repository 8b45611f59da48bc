package api

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/stream"
	"weir/node/internal/fairshare"
	"weir/node/internal/limits"
	"weir/spec/gate"
)

func TestQueuedScansAroundTheirBounds(t *testing.T) {
	gate.Only(t, "builds a large state")

	const body = `{"subjects_filter":">"}`
	sized := func(n int) []byte { // the header of a request of n bytes
		const start, end = "NATS/1.0\r\nA: ", "\r\n\r\n"
		return []byte(start + strings.Repeat("x", n-len(start+end+body)) + end)
	}
	const part = fairshare.BytesMax / 16
	large := slices.Repeat([][]byte{sized(part)}, 16) // the first one runs, and does not count
	w := batchWorld(t, 1)
	w.busy = true
	for _, c := range []struct {
		name    string
		headers [][]byte
		refused int
	}{
		{"one request more", make([][]byte, fairshare.WaitingMax+2), 1},
		{"one byte more", append(large[:16:16], sized(part+1)), 1},
		{"all bytes", append(large[:16:16], sized(part)), 0},
		{"one byte less", append(large[:16:16], sized(part-1)), 0},
	} {
		w.replies = nil
		for _, hdr := range c.headers {
			w.api.Handle(&Request{Account: "A", Subject: []byte("$JS.API.STREAM.INFO.S"), Reply: []byte("_INBOX.1"), Header: hdr, Body: []byte(body)})
		}
		w.drain()
		answered, refused := 0, 0
		for _, reply := range w.replies {
			answered += bytes.Count(reply.body, []byte(`"subjects":{"a.0":1}`))
			refused += bytes.Count(reply.body, fmt.Appendf(nil, `"err_code":%d`, jsapi.CodeInsufficientResources))
		}
		if refused != c.refused || answered != len(c.headers)-refused || w.api.scans.Busy() > 0 {
			t.Errorf("%s: %d answered, %d refused, %d queues left", c.name, answered, refused, w.api.scans.Busy())
		}
	}
}

// applyToStream applies a batch of commands to the stream S.
func (w *world) applyToStream(commands []byte) {
	s := w.streams[w.catalog.Stream("A", "S").Group]
	s.Apply(s.Applied()+1, append(command.AppendHeader(nil, w.step.Wall, 1), commands...), &effect.List{})
}

// expectSubjects asks for a page of the subjects of S, each of which has one message.
func (w *world) expectSubjects(t *testing.T, want jsapi.Page, listed int) {
	t.Helper()
	answer := w.mustRequest(t, "STREAM.INFO.S", fmt.Sprintf(`{"subjects_filter":">","offset":%d}`, want.Offset))
	before, subjects, _ := strings.Cut(answer, `"subjects":{`)
	page := fmt.Sprintf(`"total":%d,"offset":%d,"limit":%d,`, want.Total, want.Offset, want.Limit)
	if got := strings.Count(subjects, `"a.`); got != listed || !strings.Contains(before, page) {
		t.Errorf("%d subjects in %.150s, want %d with %s", got, before, listed, page)
	}
}

func TestPagesOfSubjectsAroundTheirLength(t *testing.T) {
	gate.Only(t, "builds a large state")

	const total = jsapi.SubjectsPageMax + 1
	w := filledWorld(t, 0)
	var commands []byte
	for i := range total {
		commands = command.AppendPublish(commands, fmt.Appendf(nil, "a.%06d", i), nil, nil)
	}
	w.applyToStream(commands)
	for _, offset := range []int{0, 1, jsapi.SubjectsPageMax} {
		w.expectSubjects(t, jsapi.Page{Total: total, Offset: offset, Limit: jsapi.SubjectsPageMax}, min(total-offset, jsapi.SubjectsPageMax))
	}
}

// A page that ends early says so in its limit, by which clients advance.
func TestPagesOfSubjectsAroundTheirSize(t *testing.T) {
	gate.Only(t, "builds a large state")

	const count = 512
	const length = subjectsBytesMax/count - len(`"":1,`)
	w := filledWorld(t, 0)
	var commands []byte
	for i := range count + 2 {
		n := length
		switch i {
		case 0:
			n -= len(`,"subjects":{`) // the first page has subjectsBytesMax with this one
		case count:
			n -= len(`,"subjects":{`) + 1 // and the page from offset 1 has one byte less with this one
		}
		commands = command.AppendPublish(commands, fmt.Appendf(nil, "a.%04d%s", i, strings.Repeat("x", n-len("a.0000"))), nil, nil)
	}
	w.applyToStream(commands)
	w.expectSubjects(t, jsapi.Page{Total: count + 2, Limit: count}, count)
	w.expectSubjects(t, jsapi.Page{Total: count + 2, Offset: 1, Limit: jsapi.SubjectsPageMax}, count+1)
	w.expectSubjects(t, jsapi.Page{Total: count + 2, Offset: count, Limit: jsapi.SubjectsPageMax}, 2)
}

// The list is cut off at the bound, which num_deleted reveals.
func TestDeletedSequencesAroundTheirBound(t *testing.T) {
	gate.Only(t, "builds a large state")

	for _, deleted := range []uint64{deletedMax, deletedMax + 1} {
		w := filledWorld(t, 0)
		entry := w.catalog.Stream("A", "S")
		// Only copies can leave so large a gap at once.
		w.streams[entry.Group] = stream.New(stream.Options{Name: "S", Config: entry.Config.ForRestore("token"), ConfigVersion: entry.Version})
		for _, at := range []command.Origin{{Seq: 1, Time: 1}, {After: 1, Seq: deleted + 2, Time: 1}} {
			w.applyToStream(command.Append(nil, &command.Command{Kind: command.Copy, Origin: at, Subject: []byte("a.1")}))
		}
		answer := w.mustRequest(t, "STREAM.INFO.S", `{"deleted_details":true}`)
		_, list, _ := strings.Cut(answer, `"deleted":[`)
		list, _, _ = strings.Cut(list, "]")
		if got := strings.Count(list, ",") + 1; got != deletedMax || !strings.Contains(answer, fmt.Sprintf(`"num_deleted":%d,`, deleted)) {
			t.Errorf("%d of %d deleted sequences are listed", got, deleted)
		}
		if n := w.step.Limits.Total(limits.DeletedDetails); n != deleted-deletedMax {
			t.Errorf("the limit was reported %d times", n)
		}
	}
}

func TestUnconfirmedDeletionsAroundTheirBound(t *testing.T) {
	gate.Only(t, "builds a large state")

	const unconfirmed, unknown, confirmed = "the stream is deleted; until n2 can be reached", "stream not found", `"success":true`
	f := newFleet(2)
	create := func(account string, i int) {
		f.ask(account, fmt.Sprint("STREAM.CREATE.S", i), fmt.Sprintf(`{"name":"S%d","placement":{"tags":["az:2"]}}`, i))
	}
	remove := func(account string, i int, want string) {
		t.Helper()
		if got := f.ask(account, fmt.Sprint("STREAM.DELETE.S", i), ""); !strings.Contains(got, want) {
			t.Fatalf("stream %d of %s: got %s, want %s", i, account, got, want)
		}
	}
	create("B", 0)
	for i := range unconfirmedMax + 1 {
		create("A", i)
	}
	f.down[2] = true
	remove("B", 0, unconfirmed)
	for i := range unconfirmedMax {
		remove("A", i, unconfirmed)
	}
	remove("A", 1, unconfirmed) // a retry needs no room
	remove("A", 0, unconfirmed)
	remove("A", unconfirmedMax, unconfirmed)
	remove("A", 2, unknown) // it was asked for longest ago

	f.down[2] = false
	remove("B", 0, confirmed)
	for i := range unconfirmedMax + 1 {
		if i != 2 {
			remove("A", i, confirmed)
		}
	}
	if left := len(f.nodes[0].api.unconfirmed); left > 0 {
		t.Errorf("deletions of %d accounts are still remembered", left)
	}
}
