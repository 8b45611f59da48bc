package deadletters

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/model/header"
	"weir/model/jsapi"
	"weir/node/admin/connect"
	"weir/node/embedded"
	"weir/spec/gate"
)

// patience only ends a test that hangs.
const patience = time.Minute

// world is a server, on which a test creates the stream JOBS with its consumer "worker".
type world struct {
	*testing.T
	url string
	nc  *nats.Conn
	js  jetstream.JetStream
	// publishes is set if the command has to publish its retries.
	publishes bool
}

func newWorld(t *testing.T) *world { return startWorld(&world{T: t}) }

// newOlderWorld returns a world whose server does not understand the request for a retry, like Weir 0.13.0.
func newOlderWorld(t *testing.T) *world { return startWorld(&world{T: t, publishes: true}) }

// withEachServer runs a test with a server that stores retries itself, and with one at which they are published.
func withEachServer(t *testing.T, test func(t *testing.T, w *world)) {
	t.Run("stored", func(t *testing.T) { test(t, newWorld(t)) })
	t.Run("published", func(t *testing.T) { test(t, newOlderWorld(t)) })
}

func startWorld(w *world) *world {
	server, err := embedded.Start(w.Context(), embedded.Options{StoreDir: w.TempDir(), Config: `listen: "127.0.0.1:-1"`})
	w.check(err)
	w.Cleanup(func() { w.check(server.Shutdown()) })

	w.url = server.ClientURL()
	w.nc = w.connect()
	w.js, err = jetstream.New(w.nc, jetstream.WithDefaultTimeout(patience))
	w.check(err)
	return w
}

func (w *world) check(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *world) connect(options ...nats.Option) *nats.Conn {
	if w.publishes {
		options = append(options, func(o *nats.Options) error {
			o.CustomDialer = &garbler{dialer: cmp.Or[nats.CustomDialer](o.CustomDialer, &net.Dialer{})}
			return nil
		})
	}
	nc, err := nats.Connect(w.url, append(options, nats.Timeout(patience), nats.NoReconnect())...)
	w.check(err)
	w.Cleanup(nc.Close)
	return nc
}

// garbler is a connection that gives the field of a jsapi.RetryRequest a name which no server knows.
type garbler struct {
	net.Conn
	dialer nats.CustomDialer
}

func (g *garbler) Dial(network, address string) (_ net.Conn, err error) {
	g.Conn, err = g.dialer.Dial(network, address)
	return g, err
}

func (g *garbler) Write(data []byte) (int, error) {
	return g.Conn.Write(bytes.ReplaceAll(data, []byte(`"weir_retry"`), []byte(`"none_retry"`)))
}

// api sends a request that must succeed.
func (w *world) api(words, body string) {
	w.Helper()
	reply, err := w.nc.Request("$JS.API."+words, []byte(body), patience)
	w.check(err)
	if strings.Contains(string(reply.Data), `"error"`) {
		w.Fatalf("%s: %s", words, reply.Data)
	}
}

const workQueue = `"retention":"workqueue","subjects":["jobs.*","dead"]`

// stream creates or updates a stream with the given members of its configuration.
func (w *world) stream(verb, name, members string) {
	w.Helper()
	w.api("STREAM."+verb+"."+name, fmt.Sprintf(`{"name":%q,"storage":"memory",%s}`, name, members))
}

func (w *world) consumer(stream, name, members string) {
	w.Helper()
	w.api("CONSUMER.CREATE."+stream+"."+name, fmt.Sprintf(`{"stream_name":%q,"config":{"durable_name":%q,"ack_policy":"explicit",%s}}`, stream, name, members))
}

func (w *world) createJobs(members string) {
	w.Helper()
	w.stream("CREATE", "JOBS", members)
	w.consumer("JOBS", "worker", `"filter_subject":"jobs.*","metadata":{"weir.dead_letter_subject":"dead"}`)
}

// publish stores a job whose payload is its ID.
func (w *world) publish(subject, id string) {
	w.Helper()
	_, err := w.js.PublishMsg(w.Context(), &nats.Msg{Subject: subject, Header: nats.Header{header.MsgID: {id}, "trace": {"1", "2"}}, Data: []byte(id)})
	w.check(err)
}

// answer has the worker take the next job and answer it.
func (w *world) answer(with string) *nats.Msg {
	w.Helper()
	job, err := w.nc.Request("$JS.API.CONSUMER.MSG.NEXT.JOBS.worker", []byte("1"), patience)
	w.check(err)
	_, err = w.nc.Request(job.Reply, []byte(with), patience)
	w.check(err)
	return job
}

// fail turns one job on each subject into a dead letter. The IDs of the jobs are their positions.
func (w *world) fail(subjects ...string) {
	w.Helper()
	for i, subject := range subjects {
		w.publish(subject, fmt.Sprint(i))
		w.answer("+TERM broken")
	}
}

func (w *world) client(nc *nats.Conn) *Client {
	c, err := NewClient(&connect.Conn{Conn: nc}, patience, io.Discard)
	w.check(err)
	return c
}

func retryAll(c *Client, stream string, wanted Selection, confirm func(SideEffects) error) (Result, error) {
	letters, err := c.Find(stream, wanted)
	if err != nil {
		return Result{}, err
	}
	return c.Retry(stream, letters, confirm)
}

// contents counts the messages of JOBS by "subject payload".
func (w *world) contents() map[string]int {
	w.Helper()
	s, err := w.js.Stream(w.Context(), "JOBS")
	w.check(err)
	counts := map[string]int{}
	for seq := uint64(1); ; {
		m, err := s.GetMsg(w.Context(), seq, jetstream.WithGetMsgSubject(">"))
		if errors.Is(err, jetstream.ErrMsgNotFound) {
			return counts
		}
		w.check(err)
		counts[m.Subject+" "+string(m.Data)]++
		seq = m.Sequence + 1
	}
}

func TestRetryPassesTheDuplicateWindowAndKeepsTheFirstID(t *testing.T) {
	withEachServer(t, retryPassesTheDuplicateWindow)
}

func retryPassesTheDuplicateWindow(t *testing.T, w *world) {
	w.createJobs(workQueue)
	w.fail("jobs.a")

	for attempt := range 3 {
		c := w.client(w.nc)
		letters, err := c.Find("JOBS", Selection{})
		w.check(err)
		if len(letters) != 1 || letters[0].MsgID != "0" || letters[0].TermReason != "broken" || letters[0].Attempts != 1 {
			t.Fatalf("attempt %d: the dead letters are %+v", attempt, letters)
		}
		result, err := c.Retry("JOBS", letters, func(SideEffects) error { return errors.New("a work queue has no bystanders") })
		if got := w.contents(); err != nil || result.Retried != 1 || !maps.Equal(got, map[string]int{"jobs.a 0": 1}) {
			t.Fatalf("attempt %d: %+v, %v, and the stream has %v", attempt, result, err, got)
		}

		job := w.answer("+TERM broken")
		if job.Header.Get(header.OriginalMsgID) != "0" || !slices.Equal(job.Header["trace"], []string{"1", "2"}) || job.Header[header.DeadLetterSubject] != nil {
			t.Errorf("attempt %d: the header of the retry is %v", attempt, job.Header)
		}
	}
}

func TestFindReadsEachDeadLetterOnceAndRetryKeepsTheirOrder(t *testing.T) {
	withEachServer(t, retryKeepsTheOrder)
}

func retryKeepsTheOrder(t *testing.T, w *world) {
	const count = roundLetters + 50
	w.createJobs(workQueue)
	w.fail(slices.Repeat([]string{"jobs.a", "jobs.b"}, count/2)...)
	w.publish("dead", "a message without the headers")

	c := w.client(w.nc)
	for pattern, want := range map[string]int{"": count, "dead": count, "jobs.*": count, "jobs.b": count / 2, "*": 0} {
		if letters, err := c.Find("JOBS", Selection{Subject: pattern}); err != nil || len(letters) != want {
			t.Errorf("%q selects %d dead letters, want %d: %v", pattern, len(letters), want, err)
		}
	}
	if letters, err := c.Get("JOBS", []uint64{4, 2, 4}); err != nil || len(letters) != 2 || letters[0].Seq != 2 {
		t.Errorf("by sequence: %+v, %v", letters, err)
	}
	for _, seq := range []uint64{1, 2*count + 1} {
		if _, err := c.Get("JOBS", []uint64{2, seq}); err == nil {
			t.Errorf("message %d passes for a dead letter", seq)
		}
	}

	_, err := retryAll(c, "JOBS", Selection{}, nil)
	w.check(err)
	for i := range count {
		if job := w.answer("+ACK"); string(job.Data) != fmt.Sprint(i) {
			t.Fatalf("retry %d is job %s", i, job.Data)
		}
	}
}

// In each case, two jobs fail on jobs.a and jobs.b, and then something changes.
func TestRetryKeepsWhatWouldHarmOrBeLost(t *testing.T) {
	update := func(members string) func(*world) {
		return func(w *world) { w.stream("UPDATE", "JOBS", members) }
	}
	for _, test := range []struct {
		name, stream string
		then         func(*world)
		kept         int
		why          string
		// fitsInPlace is set if nothing is kept when the retry takes the place of its dead letter, and needs no subject of the stream.
		fitsInPlace bool
	}{
		{name: "max_msgs", then: update(workQueue + `,"max_msgs":2`), kept: 2, why: "would push out", fitsInPlace: true},
		{name: "max_msgs with discard new", then: update(workQueue + `,"max_msgs":2,"discard":"new"`), kept: 2, why: "would be refused", fitsInPlace: true},
		{name: "room for one at a time", then: update(workQueue + `,"max_msgs":3`)},
		{name: "max_bytes", then: update(workQueue + `,"max_bytes":700`), kept: 2, why: "max_bytes", fitsInPlace: true},
		{name: "max_msg_size", then: update(workQueue + `,"max_msg_size":10`), kept: 2, why: "exceeds maximum"},
		{name: "max_msgs_per_subject", stream: workQueue + `,"max_msgs_per_subject":2`, kept: 1, why: "max_msgs_per_subject", then: func(w *world) {
			w.publish("jobs.a", "x")
			w.publish("jobs.a", "y")
			w.publish("jobs.b", "z")
		}},
		{name: "schedule", stream: workQueue + `,"allow_msg_schedules":true`, kept: 1, why: "schedule", then: func(w *world) {
			_, err := w.js.PublishMsg(w.Context(), &nats.Msg{Subject: "jobs.a", Header: nats.Header{header.Schedule: {"@every 1h"}, header.ScheduleTarget: {"jobs.c"}}})
			w.check(err)
		}},
		{name: "subject is gone", then: update(`"retention":"workqueue","subjects":["jobs.a","dead"]`), kept: 1, why: "no stream", fitsInPlace: true},
		{name: "transform", then: update(workQueue + `,"subject_transform":{"src":"jobs.a","dest":"jobs.b"}`), kept: 1, why: "transform", fitsInPlace: true},
		{name: "no interest", stream: `"retention":"interest","subjects":["jobs.*","dead"]`, kept: 1, why: "no consumer", then: func(w *world) {
			w.consumer("JOBS", "worker", `"filter_subject":"jobs.a","metadata":{"weir.dead_letter_subject":"dead"}`)
		}},
		{name: "forged", kept: 1, why: "no stream", then: func(w *world) {
			_, err := w.js.PublishMsg(w.Context(), &nats.Msg{Subject: "dead", Header: nats.Header{header.DeadLetterSubject: {"$JS.API.STREAM.PURGE.JOBS"}}})
			w.check(err)
		}},
	} {
		run := func(t *testing.T, w *world) {
			test := test
			if test.fitsInPlace && !w.publishes {
				test.kept = 0
			}
			if test.stream == "" {
				test.stream = workQueue
			}
			w.createJobs(test.stream)
			w.consumer("JOBS", "alerts", `"filter_subject":"dead"`)
			w.fail("jobs.a", "jobs.b")
			test.then(w)

			want := w.contents()
			result, err := retryAll(w.client(w.nc), "JOBS", Selection{}, nil)
			if err != nil || len(result.Kept) != test.kept || test.kept > 0 && !strings.Contains(result.Kept[0].Why, test.why) {
				t.Fatalf("%+v, %v; want %d kept because of %q", result, err, test.kept, test.why)
			}
			for i, subject := range []string{"jobs.a", "jobs.b"} {
				if !slices.ContainsFunc(result.Kept, func(k Kept) bool { return k.Subject == subject }) {
					delete(want, fmt.Sprint("dead ", i))
					want[fmt.Sprint(subject, " ", i)]++
				}
			}
			if got := w.contents(); !maps.Equal(got, want) {
				t.Errorf("the stream has %v, want %v", got, want)
			}
		}
		t.Run(test.name, func(t *testing.T) { withEachServer(t, run) })
	}
}

// tap is a connection that shows each write to a function first, which says how much of it to send. A shorter write is the last.
// The server then closes the connection, once it has read everything before that point.
type tap struct {
	net.Conn
	allow func(data []byte) int
	ended bool
}

func (t *tap) Dial(network, address string) (net.Conn, error) {
	var err error
	t.Conn, err = net.Dial(network, address)
	return t, err
}

func (t *tap) Write(data []byte) (int, error) {
	if t.ended {
		return len(data), nil
	}
	allowed := t.allow(data)
	n, err := t.Conn.Write(data[:allowed])
	if t.ended = allowed < len(data); t.ended {
		return len(data), t.Conn.(*net.TCPConn).CloseWrite()
	}
	return n, err
}

func TestRetryDoesNotReplaceAJobThatArrivesAfterItsCheck(t *testing.T) {
	w := newOlderWorld(t)
	w.createJobs(workQueue + `,"max_msgs_per_subject":1`)
	w.fail("jobs.a")

	overtake := &tap{allow: func(data []byte) int {
		if strings.Contains(string(data), "HPUB jobs.a") {
			if _, err := w.nc.Request("jobs.a", []byte("newer"), patience); err != nil {
				t.Error(err)
			}
		}
		return len(data)
	}}
	result, err := retryAll(w.client(w.connect(nats.SetCustomDialer(overtake))), "JOBS", Selection{}, nil)
	if got := w.contents(); err != nil || len(result.Kept) != 1 || !maps.Equal(got, map[string]int{"dead 0": 1, "jobs.a newer": 1}) {
		t.Errorf("%+v, %v, and the stream has %v", result, err, got)
	}
}

// To the server, a killed command is a connection that ends after some byte.
func TestKilledRetryLosesNothing(t *testing.T) {
	gate.Only(t, "runs a retry for each point at which it can end")
	withEachServer(t, killedRetryLosesNothing)
}

func killedRetryLosesNothing(t *testing.T, w *world) {
	const step = 50 // less than any request
	subjects := []string{"jobs.a", "jobs.b", "jobs.c"}
	inBetween := 0
	for budget, finished := int64(0), false; !finished; budget += step {
		w.createJobs(workQueue)
		w.fail(subjects...)

		var left atomic.Int64
		left.Store(1 << 30)
		nc := w.connect(nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}), nats.SetCustomDialer(&tap{allow: func(data []byte) int {
			allowed := min(int64(len(data)), left.Load())
			left.Add(-allowed)
			return int(allowed)
		}}))
		c := w.client(nc)
		letters, err := c.Find("JOBS", Selection{})
		w.check(err)
		left.Store(budget)
		_, err = c.Retry("JOBS", letters, nil)
		finished = err == nil
		nc.Close()

		after := w.contents()
		for i, subject := range subjects {
			dead, retried := after[fmt.Sprint("dead ", i)], after[fmt.Sprint(subject, " ", i)]
			if dead+retried == 0 {
				t.Fatalf("after %d bytes, job %d is lost: %v", budget, i, after)
			}
			inBetween += dead * retried
		}

		_, err = retryAll(w.client(w.nc), "JOBS", Selection{}, nil)
		if got := w.contents(); err != nil || !maps.Equal(got, map[string]int{"jobs.a 0": 1, "jobs.b 1": 1, "jobs.c 2": 1}) {
			t.Fatalf("after %d bytes and a second run, the stream has %v: %v", budget, got, err)
		}
		w.api("STREAM.DELETE.JOBS", "")
	}
	if inBetween > 0 != w.publishes {
		t.Errorf("%d jobs were left both retried and dead", inBetween)
	}
}

func TestRetryAsksIfOthersWouldGetTheMessage(t *testing.T) {
	w := newWorld(t)
	w.createJobs(`"subjects":["jobs.*","dead"],"republish":{"src":"jobs.a","dest":"seen"}`)
	w.consumer("JOBS", "audit", `"filter_subject":"jobs.a"`)
	w.consumer("JOBS", "alerts", `"filter_subject":"dead"`)
	w.stream("CREATE", "COPY", `"sources":[{"name":"JOBS","filter_subject":"jobs.a"}]`)
	w.fail("jobs.a", "jobs.b")

	var asked []string
	declined := errors.New("declined")
	decline := func(effects SideEffects) error { asked = effects.Readers; return declined }
	before := w.contents()
	_, err := retryAll(w.client(w.nc), "JOBS", Selection{}, decline)
	want := []string{"the consumer audit of JOBS", "the consumers of COPY, which copies JOBS", "the subscribers of seen, to which JOBS republishes"}
	if !errors.Is(err, declined) || !slices.Equal(asked, want) || !maps.Equal(w.contents(), before) {
		t.Errorf("asked about %q, then %v, and the stream has %v", asked, err, w.contents())
	}

	if _, _ = retryAll(w.client(w.nc), "JOBS", Selection{Subject: "jobs.b"}, decline); len(asked) > 0 {
		t.Errorf("nobody else reads jobs.b, but it asked about %q", asked)
	}
}

func TestRetryAsksIfTheOriginalIsStillStored(t *testing.T) {
	for name, test := range map[string]struct {
		prepare func(w *world)
		want    []string
	}{
		"a log of events": {want: []string{"JOBS"}, prepare: func(w *world) {
			w.createJobs(`"subjects":["jobs.*","dead"]`)
			w.fail("jobs.a")
		}},
		"a log that has lost the original": {prepare: func(w *world) {
			w.createJobs(`"subjects":["jobs.*","dead"]`)
			w.fail("jobs.a")
			_, err := w.nc.Request("$JS.API.STREAM.PURGE.JOBS", []byte(`{"filter":"jobs.a"}`), patience)
			w.check(err)
		}},
		"a work queue": {prepare: func(w *world) {
			w.createJobs(workQueue)
			w.fail("jobs.a")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			test.prepare(w)
			var twice []string
			before := w.contents()
			result, err := retryAll(w.client(w.nc), "JOBS", Selection{}, func(effects SideEffects) error {
				twice = effects.Twice
				return errors.New("declined")
			})

			asks := test.want != nil
			if !slices.Equal(twice, test.want) || (err != nil) != asks || maps.Equal(w.contents(), before) != asks {
				t.Errorf("asked about %q, then %+v, %v, and the stream has %v", twice, result, err, w.contents())
			}
		})
	}
}

func TestRetryAsksIfAStreamCopiesTheWorkQueue(t *testing.T) {
	w := newWorld(t)
	w.createJobs(workQueue)
	w.stream("CREATE", "ARCHIVE", `"sources":[{"name":"JOBS","filter_subject":"jobs.a"}]`)
	w.consumer("ARCHIVE", "reader", `"filter_subject":"jobs.a"`)
	w.publish("jobs.a", "copied")
	_, err := w.nc.Request("$JS.API.CONSUMER.MSG.NEXT.ARCHIVE.reader", []byte("1"), patience)
	w.check(err)
	w.answer("+TERM broken")
	w.fail("jobs.b")

	var asked []string
	declined := errors.New("declined")
	decline := func(effects SideEffects) error { asked = effects.Readers; return declined }
	_, err = retryAll(w.client(w.nc), "JOBS", Selection{}, decline)
	if !errors.Is(err, declined) || !slices.Contains(asked, "the consumers of ARCHIVE, which copies JOBS") {
		t.Errorf("asked about %q, then %v", asked, err)
	}

	if result, err := retryAll(w.client(w.nc), "JOBS", Selection{Subject: "jobs.b"}, decline); err != nil || result.Retried != 1 {
		t.Errorf("nothing copies jobs.b: %+v, %v", result, err)
	}
}

func TestRetryCrossesASource(t *testing.T) {
	t.Run("whose origin gets no second copy", func(t *testing.T) {
		w := newWorld(t)
		w.stream("CREATE", "EVENTS", `"subjects":["jobs.*"]`)
		w.createJobs(`"retention":"workqueue","subjects":["dead"],"sources":[{"name":"EVENTS"}],"max_msgs":1`)
		w.fail("jobs.a")

		result, err := retryAll(w.client(w.nc), "JOBS", Selection{}, nil)
		if got := w.contents(); err != nil || result.Retried != 1 || !maps.Equal(got, map[string]int{"jobs.a 0": 1}) {
			t.Fatalf("%+v, %v, and the stream has %v", result, err, got)
		}
		if origin, err := w.client(w.nc).info("EVENTS"); err != nil || origin.State.Msgs != 1 {
			t.Errorf("the origin is %+v: %v", origin, err)
		}
	})

	t.Run("that has brought the job", func(t *testing.T) {
		w := newOlderWorld(t)
		w.stream("CREATE", "EVENTS", `"subjects":["jobs.*"]`)
		const queue = `"retention":"workqueue","subjects":["dead"],"sources":[{"name":"EVENTS"}]`
		w.createJobs(queue + `,"max_msgs":10`)
		w.fail("jobs.a")

		if result, err := retryAll(w.client(w.nc), "JOBS", Selection{}, nil); err != nil || len(result.Kept) != 1 {
			t.Fatalf("the limit of the queue is out of reach: %+v, %v", result, err)
		}
		w.stream("UPDATE", "JOBS", queue)
		if result, err := retryAll(w.client(w.nc), "JOBS", Selection{}, nil); err != nil || result.Retried != 1 || string(w.answer("+ACK").Data) != "0" {
			t.Errorf("%+v, %v", result, err)
		}
	})

	t.Run("that has moved the dead letter", func(t *testing.T) {
		w := newWorld(t)
		w.createJobs(workQueue)
		w.stream("CREATE", "FAILED", `"sources":[{"name":"JOBS","filter_subject":"dead"}]`)
		w.consumer("FAILED", "reader", `"filter_subject":"dead"`)
		w.fail("jobs.a")
		_, err := w.nc.Request("$JS.API.CONSUMER.MSG.NEXT.FAILED.reader", []byte("1"), patience)
		w.check(err)

		if _, err := w.client(w.nc).Find("FAILED", Selection{}); !errors.Is(err, ErrNoSubject) {
			t.Errorf("without a subject: %v", err)
		}
		result, err := retryAll(w.client(w.nc), "FAILED", Selection{StoredOn: "dead"}, nil)
		if err != nil || result.Retried != 1 || string(w.answer("+ACK").Data) != "0" {
			t.Errorf("%+v, %v", result, err)
		}
	})
}

func TestRetryCarriesOutNoInstructionOfADeadLetter(t *testing.T) {
	m := &jsapi.StoredMsg{Header: []byte("NATS/1.0\r\nWeir-Dead-Letter-Subject: jobs.a\r\nNats-Rollup: all\r\nKept: 1\r\n\r\n")}
	l, _ := parseLetter("JOBS", m)
	if got := slices.Sorted(maps.Keys(l.retry(m).Header)); !slices.Equal(got, []string{"Kept", header.MsgID}) {
		t.Errorf("the retry has the fields %v", got)
	}
}

func TestRetryDividesWhatOneRequestCannotHold(t *testing.T) {
	const payloadBytes = 900 << 10
	const count = jsapi.RetryBytesMax/payloadBytes + 2
	w := newWorld(t)
	w.createJobs(workQueue)
	for range count {
		_, err := w.js.Publish(w.Context(), "jobs.a", make([]byte, payloadBytes))
		w.check(err)
		w.answer("+TERM")
	}
	c := w.client(w.nc)
	letters, err := c.Find("JOBS", Selection{})
	w.check(err)

	// The server holds a client that does not divide its request to the same bounds.
	r := &retry{Client: c, home: c.streams["JOBS"]}
	for _, tooMany := range [][]*Letter{slices.Repeat([]*Letter{&letters[0]}, count), slices.Repeat([]*Letter{{}}, jsapi.RetriesMax+1)} {
		answers, err := c.exchange([]*nats.Msg{r.retryRequest(tooMany)})
		if err != nil || !strings.Contains(string(answers[0].data), "at most") {
			t.Fatalf("%d dead letters at once: %+v, %v", len(tooMany), answers, err)
		}
	}

	if result, err := c.Retry("JOBS", letters, nil); err != nil || result.Retried != count-1 || result.Gone != 1 {
		t.Errorf("%+v, %v; want all retried but the first, which is gone", result, err)
	}
}
