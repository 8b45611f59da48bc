//go:build unix

package main

import (
	"regexp"
	"strings"
	"testing"

	"weir/spec/gate"
)

func TestDeadLetterCommands(t *testing.T) {
	gate.Only(t, "starts processes")

	s := startServer(t, t.TempDir())
	nc := s.connect()
	request := func(subject, body string) string { return must(nc.Request(subject, []byte(body), patience))(t).Reply }
	request("$JS.API.STREAM.CREATE.JOBS", `{"name":"JOBS","subjects":["jobs.>","dead"]}`)
	request("$JS.API.STREAM.CREATE.OTHER", `{"name":"OTHER"}`)
	request("$JS.API.CONSUMER.CREATE.JOBS.audit", `{"stream_name":"JOBS","config":{"durable_name":"audit","filter_subject":"jobs.b"}}`)
	request("$JS.API.CONSUMER.CREATE.JOBS.worker", `{"stream_name":"JOBS","config":{"durable_name":"worker","ack_policy":"explicit",`+
		`"filter_subject":"jobs.>","max_deliver":1,"metadata":{"weir.dead_letter_subject":"dead"}}}`)
	const control = "\x1b[2J\u009b"
	for _, job := range [][2]string{{"jobs.a", "-NAK"}, {"jobs.b", "+TERM card declined"}, {"jobs." + control, "+TERM " + control}} {
		request(job[0], "")
		request(request("$JS.API.CONSUMER.MSG.NEXT.JOBS.worker", "1"), job[1])
	}
	if metrics := get(t, s.http+"/metrics"); !regexp.MustCompile(`weir_stream_dead_letters\{.*"JOBS"\} 3\n`).MatchString(metrics) {
		t.Errorf("the metrics do not count the dead letters:\n%s", metrics)
	}

	for _, c := range []struct {
		args string
		code int
		want string
	}{
		{args: "list", want: `JOBS +2 +jobs.a +\S+Z +worker +1 +max_deliver\nJOBS +4 +jobs.b .* terminated: "card declined"\nJOBS +6 +"jobs.\\x1b`},
		{args: "list JOBS --json", want: `^\[\{"stream":"JOBS","seq":2,.*"term_reason":"\\u001b\[2J\\u009b"\}\]\n$`},
		{args: "list OTHER", code: 1, want: `--dead-letter-subject`},
		{args: "list MISSING", code: 1, want: `stream not found`},
		{args: "retry JOBS", code: 1, want: `say which`},
		{args: "retry JOBS 2 --all", code: 1, want: `only one of`},
		{args: "retry JOBS --subject=", code: 1, want: `is not a subject`},
		{args: "retry JOBS jobs.a", code: 1, want: `is not a sequence`},
		{args: "retry JOBS 2 3", code: 1, want: `no dead letter with the sequence 3`},
		{args: "retry JOBS --all", code: 1, want: `(?s)the consumer audit of JOBS.*nothing was changed`},
		{args: "retry JOBS 2", code: 1, want: `(?s)^JOBS still has the original.*event twice.*nothing was changed`},
		{args: "retry JOBS 2 --yes", want: `^Retried 1 dead letter of JOBS.\n$`},
		{args: "retry JOBS --subject jobs.b --yes --json", want: `^\{"retried":1,"gone":0,"kept":\[\]\}\n$`},
		{args: "retry JOBS --all --yes", want: `Retried 1 `},
		{args: "list JOBS --json", want: `^\[\]\n$`},
	} {
		out, code := command(t, strings.Fields("dead-letters "+c.args+" -s "+s.url)...)
		if code != c.code || !regexp.MustCompile(c.want).MatchString(out) || strings.ContainsAny(out, "\x1b\u009b") {
			t.Errorf("weir dead-letters %s: exit code %d, %q; want %d and %s", c.args, code, out, c.code, c.want)
		}
	}
}
