package integration

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"weir/model/command"
	"weir/node/event"
)

// entryKinds returns the kinds of the commands of each log entry in ops.
func entryKinds(ops []event.Op) (entries [][]command.Kind) {
	for _, op := range ops {
		for _, w := range op.Writes {
			for _, e := range w.Entries {
				reader, err := command.Read(e.Data)
				var kinds []command.Kind
				for c := new(command.Command); err == nil && reader.Next(c); {
					kinds = append(kinds, c.Kind)
				}
				entries = append(entries, kinds)
			}
		}
	}
	return entries
}

func TestDeadLetterIsInTheEntryOfTheLastFailure(t *testing.T) {
	for _, test := range []struct {
		ack  string // "" lets the delivery time out
		want []command.Kind
	}{
		{"+TERM", []command.Kind{command.Term, command.DeadLetter}},
		{"-NAK", []command.Kind{command.Nak, command.DeadLetter}},
		{"", []command.Kind{command.DeadLetter}},
	} {
		for _, cached := range []bool{true, false} {
			r := newRig(t, nil)
			r.open(1, `"headers":true`)
			r.send(1, "SUB in 1\r\n")
			r.pub(1, "$JS.API.STREAM.CREATE.S", "in", `{"name":"S","subjects":["job","dead"],"retention":"workqueue"}`)
			r.pub(1, "$JS.API.CONSUMER.CREATE.S.C", "in", `{"stream_name":"S","config":{"durable_name":"C","ack_policy":"explicit",`+
				`"filter_subject":"job","max_deliver":1,"ack_wait":60000000000,"metadata":{"weir.dead_letter_subject":"dead"}}}`)
			r.pub(1, "job", "in", strings.Repeat("x", 900_000)) // large commands normally get an entry of their own
			r.pub(1, "$JS.API.CONSUMER.MSG.NEXT.S.C", "in", "1")
			reply := regexp.MustCompile(`\$JS\.ACK\S+`).FindString(r.read(1))
			if !cached {
				r.wait(15e9) // an idle stream is checkpointed
				r.restart()
				r.open(1, `"headers":true`)
				r.send(1, "SUB in 1\r\n")
			}
			var entries [][]command.Kind
			fetched := false
			r.submitted = func(ops []event.Op) {
				entries = append(entries, entryKinds(ops)...)
				fetched = fetched || slices.ContainsFunc(ops, func(op event.Op) bool { return op.Kind == event.Fetch })
			}
			if test.ack == "" {
				r.wait(61e9)
			} else {
				r.pub(1, reply, "in", test.ack)
			}
			entries = slices.DeleteFunc(entries, func(e []command.Kind) bool { return slices.Equal(e, []command.Kind{command.TickToFailure}) })
			if len(entries) != 1 || !slices.Equal(entries[0], test.want) || !cached && !fetched {
				t.Errorf("%q, cached %v, fetched %v: entries %v, want one with %v", test.ack, cached, fetched, entries, test.want)
			}
			r.pub(1, "$JS.API.STREAM.INFO.S", "in", `{"subjects_filter":">"}`)
			if got := r.read(1); !strings.Contains(got, `"subjects":{"dead":1}`) {
				t.Errorf("%q, cached %v: %s", test.ack, cached, got)
			}
		}
	}
}

// The transport reuses the buffer of an ack while the message is read from the disk.
func TestTermReasonOutlivesItsBuffer(t *testing.T) {
	r := newRig(t, nil)
	r.open(1, `"headers":true`)
	r.send(1, "SUB in 1\r\n")
	r.api("STREAM.CREATE.S", `{"name":"S","subjects":["job","dead"]}`)
	r.api("CONSUMER.CREATE.S.C", `{"stream_name":"S","config":{"durable_name":"C","ack_policy":"explicit",`+
		`"filter_subject":"job","metadata":{"weir.dead_letter_subject":"dead"}}}`)
	r.pub(1, "job", "in", strings.Repeat("x", 900_000))
	r.pub(1, "$JS.API.CONSUMER.MSG.NEXT.S.C", "in", "1")
	reply := regexp.MustCompile(`\$JS\.ACK\S+`).FindString(r.read(1))
	r.wait(15e9)
	r.restart()
	r.open(1, `"headers":true`)
	r.send(1, "SUB $JS.EVENT.ADVISORY.CONSUMER.MSG_TERMINATED.> 1\r\n")
	r.pub(1, reply, "in", "+TERM poison")
	if got := r.read(1); !strings.Contains(got, `"reason":"poison"`) {
		t.Errorf("advisory: %q", got)
	}
}

// A client that does not wait for confirmations still expects its acks to count in the order in which it sent them.
func TestTermIsNotOvertakenWhileItsMessageIsRead(t *testing.T) {
	for _, later := range []string{"+ACK", "-NAK", "+TERM"} {
		r := newRig(t, nil)
		r.open(1, `"headers":true`)
		r.send(1, "SUB in 1\r\n")
		r.api("STREAM.CREATE.S", `{"name":"S","subjects":["job","dead"]}`)
		r.api("CONSUMER.CREATE.S.C", `{"stream_name":"S","config":{"durable_name":"C","ack_policy":"explicit",`+
			`"filter_subject":"job","metadata":{"weir.dead_letter_subject":"dead"}}}`)
		r.pub(1, "job", "in", strings.Repeat("x", 900_000))
		r.pub(1, "$JS.API.CONSUMER.MSG.NEXT.S.C", "in", "1")
		reply := regexp.MustCompile(`\$JS\.ACK\S+`).FindString(r.read(1))
		r.wait(15e9)
		r.restart()
		r.open(1, `"headers":true`)
		r.send(1, "SUB in 1\r\nSUB confirmed 2\r\n")
		var kinds []command.Kind
		r.submitted = func(ops []event.Op) { kinds = append(kinds, slices.Concat(entryKinds(ops)...)...) }
		r.send(1, fmt.Sprintf("PUB %s 5\r\n+TERM\r\nPUB %[1]s confirmed %d\r\n%s\r\n", reply, len(later), later))
		if len(kinds) != 3 || kinds[0] != command.Term || kinds[1] != command.DeadLetter {
			t.Errorf("%s: the log has %v", later, kinds)
		}
		r.pub(1, "$JS.API.STREAM.INFO.S", "in", `{"subjects_filter":"dead"}`)
		if got := r.read(1); !strings.Contains(got, "MSG confirmed") || !strings.Contains(got, `"subjects":{"dead":1}`) {
			t.Errorf("%s: want a confirmation and a dead letter, got %q", later, got)
		}
	}
}

// failJobs creates the stream S with further options, and terminates one job on each of three subjects. With read set, a second consumer
// selects the dead letters, but never fetches them.
func failJobs(c *cluster, options string, read bool) {
	c.expect(0, "$JS.API.STREAM.CREATE.S", `{`+options+`"name":"S","subjects":["job.*","dead"]}`, `"created"`)
	c.expect(0, "$JS.API.CONSUMER.CREATE.S.C", `{"stream_name":"S","config":{"durable_name":"C","ack_policy":"explicit",`+
		`"filter_subject":"job.*","metadata":{"weir.dead_letter_subject":"dead"}}}`, `"created"`)
	if read {
		c.expect(0, "$JS.API.CONSUMER.CREATE.S.R", `{"stream_name":"S","config":{"durable_name":"R","ack_policy":"explicit",`+
			`"filter_subject":"dead"}}`, `"created"`)
	}

	for seq := 1; seq <= 3; seq++ {
		c.expect(0, fmt.Sprint("job.", seq), "x", `"seq"`)
	}
	for seq := 1; seq <= 3; seq++ {
		c.expect(0, "$JS.API.CONSUMER.MSG.NEXT.S.C", "1", "$JS.ACK.")
		c.request(0, fmt.Sprintf("$JS.ACK.S.C.1.%d.%[1]d.1.0", seq), "+TERM")
	}
}

func TestDeadLettersDoNotPushEachOtherOutOfAQueue(t *testing.T) {
	const refused = "unacknowledged $G > S > C"
	for _, test := range []struct {
		retention, left string
		problems        []string
	}{
		{retention: "workqueue", left: `{"dead":2,"job.3":1}`, problems: []string{refused}},
		{retention: "interest", left: `{"dead":2,"job.3":1}`, problems: []string{refused}},
		{retention: "limits", left: `{"dead":2,"job.1":1,"job.2":1,"job.3":1}`},
	} {
		t.Run(test.retention, func(t *testing.T) {
			c := newCluster(t, 1)
			failJobs(c, `"max_msgs_per_subject":2,"retention":"`+test.retention+`",`, true)
			c.expect(0, "$JS.API.STREAM.INFO.S", `{"subjects_filter":">"}`, `"subjects":`+test.left)
			c.expectProblems(test.problems...)

			// The manual gives this way to deliver the kept originals again.
			c.expect(0, "$JS.API.CONSUMER.RESET.S.C", `{"seq":1}`, `"reset_seq"`)
			c.expect(0, "$JS.API.CONSUMER.MSG.NEXT.S.C", "3", "job.3")
		})
	}
}

func TestDeadLettersAreAProblemUntilSomethingSelectsThem(t *testing.T) {
	const unread = "dead_letters $G > S"
	for _, test := range []struct {
		name, request, body string
		problems            []string
	}{
		{name: "consumer", request: "CONSUMER.CREATE.S.R", body: `{"stream_name":"S","config":{"durable_name":"R"}}`},
		{name: "source", request: "STREAM.CREATE.F", body: `{"name":"F","sources":[{"name":"S","filter_subject":"dead"}]}`},
		{name: "purge", request: "STREAM.PURGE.S", body: `{"filter":"dead"}`},
		{name: "source of jobs", request: "STREAM.CREATE.F", body: `{"name":"F","sources":[{"name":"S","filter_subject":"job.*"}]}`, problems: []string{unread}},
		{name: "mirror", request: "STREAM.CREATE.F", body: `{"name":"F","mirror":{"name":"S"}}`, problems: []string{unread}},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := newCluster(t, 1)
			failJobs(c, "", false)
			c.expectProblems(unread)
			c.expect(0, "$JS.API."+test.request, test.body, `_response"`)
			c.expectProblems(test.problems...)
		})
	}
}

func TestDeadLettersStayAProblemWithoutTheirConsumer(t *testing.T) {
	const unread = "dead_letters $G > S"
	for name, request := range map[string][2]string{
		"deleted": {"CONSUMER.DELETE.S.C", ""},
		"turned off": {"CONSUMER.CREATE.S.C", `{"stream_name":"S","config":{"durable_name":"C","ack_policy":"explicit",` +
			`"filter_subject":"job.*","metadata":{"weir.dead_letter_subject":""}}}`},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 1)
			failJobs(c, "", false)
			c.expect(0, "$JS.API."+request[0], request[1], `_response"`)
			c.expectProblems(unread)

			// The subject is free for other messages now.
			c.expect(0, "$JS.API.STREAM.PURGE.S", `{"filter":"dead"}`, `"purged":3`)
			c.expect(0, "dead", "x", `"seq"`)
			c.expectProblems()
		})
	}
}

func TestDeadLettersThatCannotBeRemovedHaveARemedy(t *testing.T) {
	for options, want := range map[string]string{
		`"deny_delete":true,`:                   "purge the subject",
		`"deny_delete":true,"deny_purge":true,`: "create a consumer",
	} {
		c := newCluster(t, 1)
		failJobs(c, options, false)
		c.expect(0, "$JS.API.CONSUMER.DELETE.S.C", "", `"success":true`)
		if remedy := c.expectProblems("dead_letters $G > S")[0].Remedy; !strings.Contains(remedy, want) {
			t.Errorf("with %s the remedy is %q, want %q", options, remedy, want)
		}

		c.expect(0, "$JS.API.CONSUMER.CREATE.S.R", `{"stream_name":"S","config":{"durable_name":"R","filter_subject":"dead"}}`, `"created"`)
		c.expectProblems()
	}
}
