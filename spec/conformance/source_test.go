package conformance

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// sourceCase is a story about streams that copy others, told to both servers. In all texts "@" stands for a prefix of the case's own.
type sourceCase struct {
	name string
	// before are requests to the API and messages, in the order of their lines: "STREAM.CREATE.@A {...}", or "> subject payload".
	before string
	// copies is the configuration of the stream @C, apart from its name.
	copies string
	// after is like before, once @C exists and has what before has published.
	after string
	// first and all are how many messages @C has then, and in the end.
	first, all int
}

const tenMessages = `
STREAM.CREATE.@A {"name":"@A","subjects":["@a.*"]}
> @a.x 1
> @a.y 2
> @a.x 3
> @a.z 4
> @a.x 5
`

var sourceCases = []sourceCase{
	{name: "all", before: tenMessages, copies: `"sources":[{"name":"@A"}]`, first: 5, after: "> @a.z 6", all: 6},
	{name: "start sequence", before: tenMessages, copies: `"sources":[{"name":"@A","opt_start_seq":4}]`, first: 2, after: "> @a.z 6", all: 3},
	{name: "start time", before: tenMessages, copies: `"sources":[{"name":"@A","opt_start_time":"2100-01-01T00:00:00Z"}]`},
	{name: "early start time", before: tenMessages, copies: `"sources":[{"name":"@A","opt_start_time":"2001-01-01T00:00:00Z"}]`, first: 5, all: 5},
	{name: "filter", before: tenMessages, copies: `"sources":[{"name":"@A","filter_subject":"@a.x"}]`, first: 3, after: "> @a.y 6\n> @a.x 7", all: 4},
	{name: "several transforms", before: tenMessages,
		copies: `"sources":[{"name":"@A","subject_transforms":[{"src":"@a.x","dest":"@new.x"},{"src":"@a.y","dest":""}]}]`, first: 4, all: 4},
	{name: "one stream twice", before: tenMessages,
		copies: `"sources":[{"name":"@A","filter_subject":"@a.x"},{"name":"@A","filter_subject":"@a.z"}]`, first: 4, after: "> @a.z 6", all: 5},
	{name: "overlapping filters", before: tenMessages,
		copies: `"sources":[{"name":"@A","filter_subject":"@a.x"},{"name":"@A","filter_subject":"@a.*"}]`, first: 8, all: 8},
	{name: "two streams and own subjects", before: tenMessages + `
STREAM.CREATE.@B {"name":"@B","subjects":["@b"]}
> @b 1
> @b 2`, copies: `"subjects":["@own"],"sources":[{"name":"@A","opt_start_seq":5},{"name":"@B"}]`, first: 3, after: "> @own 1\n> @b 3", all: 5},
	{name: "no such stream", copies: `"sources":[{"name":"@MISSING"}]`},
	{name: "chain", before: tenMessages + `
STREAM.CREATE.@B {"name":"@B","sources":[{"name":"@A","filter_subject":"@a.x"}]}`, copies: `"sources":[{"name":"@B"}]`, first: 3, all: 3},
	{name: "work queue", before: strings.Replace(tenMessages, `]}`, `],"retention":"workqueue"}`, 1), copies: `"sources":[{"name":"@A"}]`,
		first: 5, after: "> @a.x 6", all: 6},
	{name: "mirror of a work queue", before: strings.Replace(tenMessages, `]}`, `],"retention":"workqueue"}`, 1), copies: `"mirror":{"name":"@A"}`,
		first: 5, after: "> @a.x 6", all: 6},
	{name: "consumer of the user", before: tenMessages + `
CONSUMER.DURABLE.CREATE.@A.U {"stream_name":"@A","config":{"durable_name":"U","deliver_subject":"@to","ack_policy":"flow_control","deliver_policy":"by_start_sequence","opt_start_seq":3,"filter_subject":"@a.x"}}`,
		copies: `"sources":[{"name":"@A","consumer":{"name":"U","deliver_subject":"@to"}}]`, first: 2, after: "> @a.y 6\n> @a.x 7", all: 3},
	{name: "duplicates", before: tenMessages, copies: `"duplicate_window":60000000000,"sources":[{"name":"@A"}]`, first: 5, all: 5},
	{name: "invalid sources", before: tenMessages + `
STREAM.CREATE.@X {"name":"@X","sources":[{"name":"@A"},{"name":"@A"}]}
STREAM.CREATE.@X {"name":"@X","sources":[{"name":"@A","filter_subject":"@a.x","subject_transforms":[{"src":"@a.x","dest":""}]}]}
STREAM.CREATE.@X {"name":"@X","sources":[{"name":"@A","subject_transforms":[{"src":"@a.x","dest":""},{"src":"@a.*","dest":""}]}]}
STREAM.CREATE.@X {"name":"@X","sources":[{"name":"a.b"}]}
STREAM.CREATE.@X {"name":"@X","sources":[{"name":"@A","consumer":{"name":"U"}}]}
STREAM.CREATE.@X {"name":"@X","sources":[{"name":"@A","consumer":{"name":"U","deliver_subject":"d.*"}}]}
STREAM.CREATE.@X {"name":"@X","sources":[{"name":"@A","opt_start_seq":1,"consumer":{"name":"U","deliver_subject":"d"}}]}
STREAM.CREATE.@X {"name":"@X","sources":[{"name":"@A","consumer":{"name":"U","deliver_subject":"d"}},{"name":"@A","consumer":{"name":"U","deliver_subject":"e"}}]}
STREAM.CREATE.@X {"name":"@X","mirror":{"name":"@A","filter_subject":"@a.x","consumer":{"name":"U","deliver_subject":"d"}}}
STREAM.CREATE.@X {"name":"@X","mirror":{"name":"@A"},"sources":[{"name":"@A"}]}
CONSUMER.DURABLE.CREATE.@A.V {"stream_name":"@A","config":{"durable_name":"V","ack_policy":"flow_control"}}
CONSUMER.DURABLE.CREATE.@A.V {"stream_name":"@A","config":{"durable_name":"V","deliver_subject":"d","ack_policy":"flow_control","ack_wait":1000000000}}
CONSUMER.DURABLE.CREATE.@A.V {"stream_name":"@A","config":{"durable_name":"V","deliver_subject":"d","ack_policy":"flow_control","max_deliver":2}}
CONSUMER.DURABLE.CREATE.@A.V {"stream_name":"@A","config":{"durable_name":"V","deliver_subject":"d","ack_policy":"flow_control","max_ack_pending":-1}}`,
		copies: `"sources":[{"name":"@A"}]`, first: 5, all: 5},
	{name: "stream created again", before: tenMessages, copies: `"sources":[{"name":"@A"}]`, first: 5,
		after: "STREAM.DELETE.@A\nSTREAM.CREATE.@A {\"name\":\"@A\",\"subjects\":[\"@a.*\"]}\n> @a.x again\n> @a.y again", all: 7},
}

// copied is a message of the stream that copies.
type copied struct{ Source, Subject, Header, Data string }

// outcome is a server's result for one case.
type outcome struct {
	Answers  []string
	Messages []copied
	Sources  []map[string]any
	Origin   uint64 // messages that @A has in the end
}

// tell runs a case on a server.
func (c *sourceCase) tell(t *testing.T, nc *nats.Conn, prefix string) *outcome {
	t.Helper()
	out := &outcome{}
	own := strings.NewReplacer("@", prefix)
	script := func(lines string) {
		for line := range strings.SplitSeq(own.Replace(strings.TrimSpace(lines)), "\n") {
			if line == "" {
				continue
			}
			subject, body, _ := strings.Cut(line, " ")
			if subject == ">" {
				subject, body, _ = strings.Cut(body, " ")
			} else {
				subject = "$JS.API." + subject
			}
			answer := struct {
				Error json.RawMessage `json:"error"`
			}{}
			if err := json.Unmarshal(ask(t, nc, subject, body), &answer); err != nil {
				t.Fatal(err)
			}
			out.Answers = append(out.Answers, subject+" "+string(answer.Error))
		}
	}
	script(c.before)
	script(fmt.Sprintf(`STREAM.CREATE.@C {"name":"@C",%s}`, c.copies))
	sub, err := nc.SubscribeSync(nats.NewInbox())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = sub.Unsubscribe() }()
	ask(t, nc, own.Replace("$JS.API.CONSUMER.CREATE.@C"),
		own.Replace(`{"stream_name":"@C","config":{"deliver_policy":"all","ack_policy":"none","deliver_subject":"`+sub.Subject+`"}}`))
	for _, until := range []int{c.first, c.all} {
		for len(out.Messages) < until {
			m, err := sub.NextMsg(copyTimeout)
			if err != nil {
				t.Fatalf("%d of %d messages are copied: %v", len(out.Messages), until, err)
			}
			source := strings.Split(m.Header.Get("Nats-Stream-Source"), " ")
			if len(source) == 6 {
				source[5] = "identity"
			}
			out.Messages = append(out.Messages, copied{strings.Join(source, " "), m.Subject, fmt.Sprint(len(m.Header)), string(m.Data)})
		}
		if until == c.first {
			script(c.after)
		}
	}
	c.describe(t, nc, own, out)
	// Sources are copied beside each other: the order counts within each of them alone.
	slices.SortStableFunc(out.Messages, func(a, b copied) int { return strings.Compare(streamOf(a.Source), streamOf(b.Source)) })
	return out
}

// copyTimeout covers the time after which the reference server looks for a source that has gone.
const copyTimeout = 40 * time.Second

// streamOf is the stream and filter that a message is from.
func streamOf(source string) string {
	if parts := strings.Fields(source); len(parts) > 2 {
		return parts[0] + " " + parts[2]
	}
	return ""
}

// describe reads what both streams say in the end.
func (c *sourceCase) describe(t *testing.T, nc *nats.Conn, own *strings.Replacer, out *outcome) {
	t.Helper()
	var info struct {
		State   struct{ Messages uint64 }
		Sources []map[string]any
		Mirror  map[string]any
	}
	if err := json.Unmarshal(ask(t, nc, own.Replace("$JS.API.STREAM.INFO.@C"), ""), &info); err != nil {
		t.Fatal(err)
	}
	if info.State.Messages != uint64(c.all) {
		t.Errorf("it has %d messages, not %d", info.State.Messages, c.all)
	}
	out.Sources = info.Sources
	if info.Mirror != nil {
		out.Sources = append(out.Sources, info.Mirror)
	}
	for _, source := range out.Sources {
		delete(source, "active")
		if c.all == 0 {
			delete(source, "error") // the reference server names it after a while
			delete(source, "seq")   // where it begins, which no message has told yet
		}
	}
	if strings.Contains(c.before, "workqueue") {
		return // what is acknowledged by heartbeats leaves the queue later
	}
	var origin struct{ State struct{ Messages uint64 } }
	if err := json.Unmarshal(ask(t, nc, own.Replace("$JS.API.STREAM.INFO.@A"), ""), &origin); err != nil {
		t.Fatal(err)
	}
	out.Origin = origin.State.Messages
}

func ask(t *testing.T, nc *nats.Conn, subject, body string) []byte {
	t.Helper()
	answer, err := nc.Request(subject, []byte(body), requestTimeout)
	if err != nil {
		t.Fatalf("%s %s: %v", subject, body, err)
	}
	return answer.Data
}

// TestSourcesAgreeWithReference tells every case to the target and to the reference server.
func TestSourcesAgreeWithReference(t *testing.T) {
	if *target == "" {
		t.Skip("it compares another server with the reference server")
	}
	for i := range sourceCases {
		c, prefix := &sourceCases[i], fmt.Sprintf("sc%d", i)
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			want, got := c.tell(t, reference, prefix), c.tell(t, conn, prefix)
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("-reference +target\n%s", diff)
			}
		})
	}
}

// TestBucketOfSeveralBuckets reads the keys of two buckets by a third one, as `nats kv add --source` makes it.
func TestBucketOfSeveralBuckets(t *testing.T) {
	js, err := jetstream.New(conn)
	if err != nil {
		t.Fatal(err)
	}
	config := jetstream.KeyValueConfig{Bucket: uniqueName("ALL")}
	for i := range 2 {
		kv, err := js.CreateKeyValue(t.Context(), jetstream.KeyValueConfig{Bucket: uniqueName("PART")})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := kv.PutString(t.Context(), fmt.Sprintf("key.%d", i), fmt.Sprint(i)); err != nil {
			t.Fatal(err)
		}
		config.Sources = append(config.Sources, &jetstream.StreamSource{Name: kv.Bucket()})
	}
	all, err := js.CreateKeyValue(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), copyTimeout)
	defer cancel()
	watcher, err := all.WatchAll(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = watcher.Stop() }()
	for seen := 0; seen < 2; {
		select {
		case entry := <-watcher.Updates():
			if entry != nil {
				seen++
			}
		case <-ctx.Done():
			t.Fatalf("%d of 2 keys are there", seen)
		}
	}
	for i := range 2 {
		entry, err := all.Get(t.Context(), fmt.Sprintf("key.%d", i))
		if err != nil || string(entry.Value()) != fmt.Sprint(i) {
			t.Errorf("key %d: %v, %v", i, entry, err)
		}
	}
}
