package sidebyside

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// play has both servers do what a script says, and shows what each line brings the clients of both. Its lines are
//
//	api <subject after $JS.API.> <body>      asks
//	pub <subject> <body>                     publishes and waits for the answer; [A: b] behind the subject is a header field
//	fast <place> <subject> <body>            publishes to a fast batch; the place is <id>.<flow>.<gap>.<sequence>.<operation>
//	next <stream.consumer> <body>            asks for messages of a consumer
//	ack <body>                               acknowledges what was delivered last
//	sub <subject> <queue>                    has the receiver listen
//	restore <stream>                         backs the stream up, deletes it and restores it
//	wait <duration>                          lets time pass
//
// Behind a "~" a line is not compared: what it shows is a known difference, or a moment.
func (p *pair) play(t *testing.T, script string, show func(line string, want, got map[int][]delivery)) {
	t.Helper()
	last := delivery{}
	for n, line := range strings.Split(strings.TrimSpace(script), "\n") {
		line = strings.TrimSpace(line)
		verb, rest, _ := strings.Cut(strings.TrimPrefix(line, "~"), " ")
		first, body, _ := strings.Cut(rest, " ")
		place := ""
		if verb == "fast" {
			place = first
			first, body, _ = strings.Cut(body, " ")
		}
		header := ""
		for strings.HasPrefix(body, "[") {
			field, behind, _ := strings.Cut(body[1:], "]")
			header, body = header+field+"\r\n", strings.TrimPrefix(behind, " ")
		}
		if header != "" {
			header = "NATS/1.0\r\n" + header + "\r\n"
		}
		switch reply := fmt.Sprint("reply.", n); verb {
		case "api":
			p.send(caller, publication("$JS.API."+first, reply, header, body))
		case "pub":
			p.send(caller, publication(first, reply, header, body))
		case "fast":
			p.send(caller, publication(first, "reply."+place+".$FI", header, body))
		case "next":
			p.send(receiver, publication("$JS.API.CONSUMER.MSG.NEXT."+first, "in", header, body))
		case "ack":
			p.send(caller, publication(last.reply, reply, "", rest))
		case "sub":
			p.send(receiver, fmt.Sprintf("SUB %s %s s%d\r\n", first, body, n))
		case "restore":
			p.restore(t, first)
		case "wait":
			d, err := time.ParseDuration(first)
			if err != nil {
				t.Fatalf("line %d: %v", n+1, err)
			}
			p.sleep(d)
		default:
			t.Fatalf("line %d: unknown verb %q", n+1, verb)
		}
		p.sleep(pause)
		want, got := map[int][]delivery{}, map[int][]delivery{}
		for _, client := range []int{caller, receiver, observer} {
			want[client], got[client] = deliveries(t, p.reference.read(client)), deliveries(t, p.weir.read(client))
			for _, d := range want[client] {
				if strings.HasPrefix(d.reply, "$JS.ACK.") {
					last = d
				}
			}
		}
		show(line, want, got)
	}
}

// run plays a script and returns what its last line brought the clients of each server.
func (p *pair) run(t *testing.T, script string) (want, got []delivery) {
	t.Helper()
	p.play(t, script, func(line string, w, g map[int][]delivery) {
		want, got = slices.Concat(w[caller], w[receiver], w[observer]), slices.Concat(g[caller], g[receiver], g[observer])
		t.Logf("%s\nreference %s\nweir      %s", line, want, got)
	})
	return want, got
}

// TestScript runs the script in the file that SIDE_BY_SIDE_SCRIPT names on both servers; -v prints what they answer.
func TestScript(t *testing.T) {
	name := os.Getenv("SIDE_BY_SIDE_SCRIPT")
	if name == "" {
		t.Skip("SIDE_BY_SIDE_SCRIPT names no file")
	}
	script, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		p := startPair(t)
		defer p.reference.close()
		p.send(receiver, "SUB in in\r\n")
		p.run(t, string(script))
	})
}
