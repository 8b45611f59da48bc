package integration

import (
	"fmt"
	"strings"
	"testing"

	"weir/node/broker/exports"
	"weir/node/engine"
	"weir/spec/ident"
)

const onceStream = `{"name":"S","subjects":["s.>"],"allow_atomic":true,"allow_batched":true,"allow_rollup_hdrs":true}`

// onceOf returns the header field that names an input.
func onceOf(input int) string { return fmt.Sprintf("Weir-Once: $JS.ACK.IN.w.1.%d.1.%[1]d000.0", input) }

// batchOf returns the fields of a message in an atomic batch of two.
func batchOf(position int) string {
	return fmt.Sprintf("Nats-Batch-Id: b|Nats-Batch-Sequence: %d", position) + strings.Repeat("|Nats-Batch-Commit: 1", position-1)
}

func hpubWith(to, reply, fields, body string) string {
	hdr := "NATS/1.0\r\n" + strings.ReplaceAll(fields, "|", "\r\n") + "\r\n\r\n"
	return fmt.Sprintf("HPUB %s %s %d %d\r\n%s%s\r\n", to, reply, len(hdr), len(hdr)+len(body), hdr, body)
}

type onceRig struct{ *rig }

func newOnceRig(t *testing.T, change func(*engine.Config)) onceRig {
	r := onceRig{newRig(t, change)}
	r.connect()
	r.api("STREAM.CREATE.S", onceStream)
	return r
}

func (r onceRig) connect() {
	r.open(1, `"headers":true`)
	r.send(1, "SUB answer 1\r\nSUB chunks 2\r\n")
}

// write publishes with header fields, which are separated by "|", and checks that the answer contains want.
func (r onceRig) write(to, fields, want string) {
	r.t.Helper()
	r.send(1, hpubWith(to, "answer", fields, "x"))
	if got := r.read(1); !strings.Contains(got, want) {
		r.t.Fatalf("%s with %s: got %q, want %s", to, fields, got, want)
	}
}

func storedAs(seq int) string { return fmt.Sprintf(`"seq":%d}`, seq) }

func repeats(seq int) string { return fmt.Sprintf(`"seq":%d,"duplicate": true`, seq) }

func TestAnInputHasOneEffect(t *testing.T) {
	r := newOnceRig(t, nil)
	const expectsNone = "|Nats-Expected-Last-Subject-Sequence: 0"
	r.write("s.a", onceOf(1)+expectsNone+"|Kept: 1", storedAs(1))
	r.write("s.a", onceOf(1)+expectsNone, repeats(1))
	r.write("s.a", onceOf(2)+expectsNone, "10071")
	r.write("s.a", onceOf(2), storedAs(2))
	r.write("s.b", onceOf(2), "label")
	r.write("s.b", onceOf(2)+" second", storedAs(3))
	r.write("s.a", onceOf(2)+"|"+onceOf(3), "20002")
	r.write("s.a", onceOf(3)+"|"+onceOf(4), storedAs(4))
	r.write("s.a", onceOf(4)+"|"+onceOf(1), repeats(4))
	r.write("s.a", "Weir-Once: _INBOX.x", "20001")

	// An input whose write was a duplicate by its ID stays done without that ID.
	r.write("s.a", "Nats-Msg-Id: m", storedAs(5))
	r.write("s.a", "Nats-Msg-Id: m|"+onceOf(5), repeats(5))
	r.write("s.a", onceOf(5), repeats(5))

	r.restart()
	r.connect()
	r.write("s.a", onceOf(1), repeats(1))
}

func TestAStreamRemovesTheFieldOnce(t *testing.T) {
	r := newOnceRig(t, nil)
	r.write("s.a", onceOf(1)+"|Kept: 1|"+onceOf(2), storedAs(1))
	r.write("s.a", onceOf(3), storedAs(2))
	// The first header is "NATS/1.0\r\nKept: 1\r\n\r\n".
	for seq, want := range []any{"TkFUUy8xLjANCktlcHQ6IDENCg0K", nil} {
		if got := r.api("STREAM.MSG.GET.S", fmt.Sprintf(`{"seq":%d}`, seq+1))["message"].(map[string]any)["hdrs"]; got != want {
			t.Errorf("message %d has the header %v", seq+1, got)
		}
	}
}

func TestBatchesThatNameInputs(t *testing.T) {
	r := newOnceRig(t, nil)
	batch := func(first, second, want string) {
		t.Helper()
		to, fields, _ := strings.Cut(first, " ")
		r.write(to, batchOf(1)+fields, "")
		to, fields, _ = strings.Cut(second, " ")
		r.write(to, batchOf(2)+fields, want)
	}
	const expectsNone = "|Nats-Expected-Last-Subject-Sequence: 0"
	batch("s.a "+expectsNone, "s.b |"+onceOf(1), `"seq":2,"batch":"b","count":2`)
	batch("s.a "+expectsNone, "s.b |"+onceOf(1), repeats(2)+`,"batch":"b","count":2`)
	batch("s.a |"+onceOf(2), "s.b "+expectsNone, "10071")
	batch("s.a |"+onceOf(2), "s.b |"+onceOf(2), `"seq":4,"batch"`)
	batch("s.b |"+onceOf(2), "s.a |"+onceOf(2), repeats(4))
	batch("s.b |"+onceOf(2), "s.c |"+onceOf(2), "20005")
	batch("s.a |"+onceOf(2), "s.b |"+onceOf(3), "20002")
	r.write("s.a", onceOf(2), repeats(4))

	r.write("s.a", batchOf(1), "")
	r.write("s.a", "Nats-Batch-Id: b|Nats-Batch-Sequence: 2|Nats-Batch-Commit: eob|"+onceOf(3), "20001")

	r.send(1, "SUB fast.> 3\r\n"+hpubWith("s.a", "fast.id.10.fail.1.2.$FI", onceOf(3), "x"))
	if got := r.read(1); !strings.Contains(got, "20001") {
		t.Errorf("a fast batch got %q", got)
	}
	r.write("s.a", onceOf(3), storedAs(5))
}

func TestABatchThatInheritsATTLRecordsItsInputs(t *testing.T) {
	r := newOnceRig(t, nil)
	r.api("STREAM.CREATE.LEASES", `{"name":"LEASES","subjects":["l.>"],"allow_atomic":true,"allow_msg_ttl":true,"max_msgs_per_subject":1,`+
		`"metadata":{"weir.keep_ttl":"true"}}`)
	r.write("l.a", "Nats-TTL: 1h", storedAs(1))

	// As a worker does, the repetition expects the revision that the first batch has left.
	for i, want := range []string{`"seq":3,"batch"`, repeats(3)} {
		r.write("l.a", batchOf(1)+"|"+onceOf(1)+fmt.Sprint("|Nats-Expected-Last-Subject-Sequence: ", i+1), "")
		r.write("l.b", batchOf(2), want)
	}
}

func TestTheFieldOnceDoesNotCountTowardsTheSizeOfAMessage(t *testing.T) {
	r := newOnceRig(t, nil)
	r.api("STREAM.CREATE.SMALL", `{"name":"SMALL","subjects":["small"],"allow_atomic":true,"max_msg_size":80}`)
	label := " " + strings.Repeat("l", 64)
	r.write("small", onceOf(1)+label, storedAs(1))
	r.write("small", batchOf(1)+"|"+onceOf(2)+label, "")
	r.write("small", batchOf(2), `"seq":3,"batch"`)
	r.write("small", batchOf(1)+"|"+onceOf(3)+"|Kept:"+label, "10054")
}

func TestOnlyAPurgeOfTheWholeStreamForgetsInputs(t *testing.T) {
	for _, c := range []struct {
		purge   string
		forgets bool
	}{
		{purge: ``, forgets: true},
		{purge: `{"filter":"s.>"}`, forgets: true},
		{purge: `{"filter":"s.*"}`},
		{purge: `{"seq":3}`},
		{purge: `{"keep":1}`},
	} {
		r := newOnceRig(t, nil)
		r.write("s.a", onceOf(1), storedAs(1))
		r.write("s.a", "Nats-Rollup: all", storedAs(2))
		r.api("STREAM.PURGE.S", c.purge)
		if c.forgets {
			r.write("s.a", onceOf(1), storedAs(3))
		} else {
			r.write("s.a", onceOf(1), repeats(1))
		}
	}
}

func TestAFullAccountAnswersRepeatedInputs(t *testing.T) {
	r := newOnceRig(t, func(c *engine.Config) { c.JetStream.Limits.Account.MaxStore = 2000 })
	r.write("s.a", onceOf(1), storedAs(1))
	for range 100 {
		r.pub(1, "s.a", "", "x")
	}
	r.write("s.a", onceOf(2), "10002")
	r.write("s.a", onceOf(1), repeats(1))
	r.write("s.b", onceOf(1), "20005")
	r.write("s.a", batchOf(1)+"|"+onceOf(1), "")
	r.write("s.b", batchOf(2)+"|"+onceOf(1), repeats(1))
}

func TestARestoreBringsBackTheInputsOfItsArchive(t *testing.T) {
	const scale = 13 // a reader remembers 8 inputs
	r := newOnceRig(t, func(c *engine.Config) { c.JetStream.Scale = scale })
	for input := 1; input <= 10; input++ {
		r.write("s.a", onceOf(input), storedAs(input))
	}
	data, _ := r.backup("S", nil)
	r.write("s.a", onceOf(11), storedAs(11))
	r.api("STREAM.DELETE.S", "")
	if answer := r.restore(onceStream, data); answer["error"] != nil {
		t.Fatal(answer)
	}
	r.write("s.a", onceOf(2), "20003")
	r.write("s.a", onceOf(3), repeats(3))
	r.write("s.a", onceOf(11), storedAs(11))
}

func TestEachAccountHasItsOwnInputs(t *testing.T) {
	viaStream := []exports.Account{
		{Name: "GUEST", Exports: []exports.Export{{Kind: exports.Stream, Subject: "far.s.>"}}},
		{Name: "$G", Imports: []exports.Import{{Kind: exports.Stream, Account: "GUEST", Subject: "far.s.>", To: "s.>"}}},
	}
	for _, shared := range [][]exports.Account{importing("s.>"), viaStream} {
		r := newOnceRig(t, rightsConfig(t, "GUEST", nil, shared...))
		const guest ident.Conn = 2
		r.open(guest, `"user":"sender","headers":true`)
		for range 2 {
			r.send(guest, hpubWith("far.s.a", "_INBOX.r", onceOf(1)+`|Nats-Request-Info: {}`, "x"))
		}
		r.write("s.a", onceOf(1), storedAs(2))
	}
}

func TestAUserCannotNameTheInputsOfAnotherAccount(t *testing.T) {
	r := newOnceRig(t, rightsConfig(t, "", []string{"s.a", "$JS.ACK.IN.w.>"}))
	const user ident.Conn = 2
	const ofGuest = `|Nats-Request-Info: {"acc":"GUEST"}`
	r.open(user, `"user":"sender","headers":true`)
	r.send(user, hpubWith("s.a", "_INBOX.r", onceOf(1)+ofGuest+ofGuest, "x"))

	r.write("s.a", onceOf(1), repeats(1))
	r.write("s.a", onceOf(1)+ofGuest, storedAs(2)) // as an import would bring it
}

func TestAnExporterNamesItsOwnInputsBeyondALink(t *testing.T) {
	const guest, link ident.Conn = 1, 2
	r := newRig(t, rightsConfig(t, "GUEST", nil,
		exports.Account{Name: "GUEST", Exports: []exports.Export{{Kind: exports.Stream, Subject: "s.>"}}},
		exports.Account{Name: "$G", Imports: []exports.Import{{Kind: exports.Stream, Account: "GUEST", Subject: "s.>"}}},
	))
	r.open(guest, `"user":"sender","headers":true`)
	r.openLeaf(link, `"headers":true,"cluster":"far","user":"owner"`)
	r.send(link, "LS+ s.>\r\n")

	r.send(guest, hpubWith("s.a", "_INBOX.r", onceOf(1)+`|Nats-Request-Info: {"acc":"OTHER"}`, "x"))
	if got := r.read(link); !strings.Contains(got, `"acc":"GUEST"`) || strings.Contains(got, "OTHER") {
		t.Errorf("the link got %q", got)
	}
}

// A delivery needs no right for the field, so no stream may obey it, even where the delivery loses its ack subject on the way.
func TestADeliveryOverALinkNamesNoInputs(t *testing.T) {
	for to, configure := range map[string]func(*engine.Config){
		"s.a":     rightsConfig(t, "", []string{"s.a"}),
		"far.s.a": rightsConfig(t, "GUEST", []string{"far.s.a"}, importing("s.>")...),
	} {
		t.Run(to, func(t *testing.T) {
			r := newOnceRig(t, configure)
			const link ident.Conn = 2
			r.openLeaf(link, `"headers":true,"cluster":"far","user":"sender"`)
			hdr := "NATS/1.0\r\n" + onceOf(1) + "\r\n\r\n"
			for range 2 {
				r.send(link, fmt.Sprintf("HMSG %s %s %d %[3]d\r\n%s\r\n", to, inventedAck, len(hdr), hdr))
			}
			r.write("s.a", onceOf(1), storedAs(3))
		})
	}
}
