package integration

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"weir/model/header"
	"weir/model/jsapi"
	"weir/node/engine"
	"weir/node/event"
	"weir/spec/ident"
)

// copyRig is a single server in the domain D, on which streams copy each other directly or through the API of that domain.
type copyRig struct {
	*rig
	conn ident.Conn
}

// The two ways to name an origin, as the end of a mirror or a source.
var originKinds = map[string]string{"local": "", "external": `,"external":{"api":"$JS.D.API"}`}

func eachOriginKind(t *testing.T, test func(r *copyRig, via string)) {
	for _, name := range slices.Sorted(maps.Keys(originKinds)) {
		t.Run(name, func(t *testing.T) { test(newCopyRig(t), originKinds[name]) })
	}
}

func newCopyRig(t *testing.T) *copyRig {
	r := &copyRig{rig: newRig(t, func(c *engine.Config) { c.JetStream.Domain, c.Limits.PingIntervalNanos = "D", 3600e9 })}
	r.connect()
	return r
}

func (r *copyRig) connect() {
	r.conn++
	r.open(r.conn, `"headers":true`)
	r.send(r.conn, "SUB in 1\r\n")
}

func (r *copyRig) reboot() {
	r.restart()
	r.connect()
}

// request returns the body of the response to a request.
func (r *copyRig) request(subject, body string) string {
	r.t.Helper()
	r.read(r.conn)
	r.pub(r.conn, subject, "in", body)
	got := r.read(r.conn)
	return strings.TrimSpace(got[max(strings.IndexByte(got, '{'), 0):])
}

// must sends an API request that has to succeed.
func (r *copyRig) must(subject, body string) string {
	r.t.Helper()
	got := r.request("$JS.API."+subject, body)
	if got == "" || strings.Contains(got, `","error":{`) {
		r.t.Fatalf("%s %s: %q", subject, body, got)
	}
	return got
}

func (r *copyRig) create(name, config string) {
	r.t.Helper()
	r.must("STREAM.CREATE."+name, `{"name":"`+name+`",`+config+`}`)
}

func (r *copyRig) update(name, config string) {
	r.t.Helper()
	r.must("STREAM.UPDATE."+name, `{"name":"`+name+`",`+config+`}`)
}

// publish publishes each word, such as a1, to the subject o.a.
func (r *copyRig) publish(words string) {
	r.t.Helper()
	for word := range strings.FieldsSeq(words) {
		if got := r.request("o."+word[:1], word); !strings.HasPrefix(got, `{"stream"`) {
			r.t.Fatalf("publish %s: %q", word, got)
		}
	}
}

// wait lets time pass in which all retries and timeouts of copies have their turn.
func (r *copyRig) wait() {
	for range 64 {
		r.now.Mono += 25e7
		r.now.Wall += 25e7
		r.node.Step(event.Input{})
		r.settle()
	}
}

// holds checks the payloads in a stream.
func (r *copyRig) holds(name, want string) {
	r.t.Helper()
	var got []string
	for seq := uint64(1); ; {
		var response jsapi.MsgGetResponse
		body := r.request("$JS.API.STREAM.MSG.GET."+name, fmt.Sprintf(`{"seq":%d,"next_by_subj":">"}`, seq))
		if err := json.Unmarshal([]byte(body), &response); err != nil {
			r.t.Fatalf("%q: %v", body, err)
		}
		if response.Message == nil {
			break
		}
		got = append(got, string(response.Message.Data))
		seq = response.Message.Seq + 1
	}
	if strings.Join(got, " ") != want {
		r.t.Errorf("%s holds %q, want %q", name, got, want)
	}
}

// sourceField returns the words of the Nats-Stream-Source field of a message.
func (r *copyRig) sourceField(name string, seq uint64) []string {
	r.t.Helper()
	var response jsapi.MsgGetResponse
	if err := json.Unmarshal([]byte(r.must("STREAM.MSG.GET."+name, fmt.Sprintf(`{"seq":%d}`, seq))), &response); err != nil {
		r.t.Fatal(err)
	}
	return strings.Fields(string(header.Get(response.Message.Header, header.StreamSource)))
}

func (r *copyRig) hasConsumers(name string, want int) {
	r.t.Helper()
	if got := r.must("CONSUMER.NAMES."+name, ""); !strings.Contains(got, fmt.Sprintf(`"total":%d,`, want)) {
		r.t.Errorf("want %d consumers of %s: %s", want, name, got)
	}
}

func TestWorkQueueKeepsWhatAnUpdatedSourceDoesNotCopy(t *testing.T) {
	for _, to := range []string{`"filter_subject":"o.b"`, `"subject_transforms":[{"src":"o.b","dest":"x"},{"src":"o.c","dest":"y"}]`} {
		eachOriginKind(t, func(r *copyRig, via string) {
			r.create("O", `"subjects":["o.*"],"retention":"workqueue"`)
			r.create("T", `"sources":[{"name":"O","filter_subject":"o.a"`+via+`}]`)
			r.publish("b0 a1")
			r.wait()
			r.update("T", `"sources":[{"name":"O",`+to+via+`}]`)
			r.publish("a2 a3 b1")
			r.wait()
			r.holds("T", "a1 b0 b1")
			r.holds("O", "a2 a3")
			r.hasConsumers("O", 1)
		})
	}
}

// The names of the consumers change when a stream gets a second source of the same origin, and again when it loses it.
func TestSecondSourceOfOneOriginLosesNothing(t *testing.T) {
	for _, retention := range []string{"workqueue", "interest"} {
		r := newCopyRig(t)
		const a, b = `{"name":"O","filter_subject":"o.a"}`, `{"name":"O","filter_subject":"o.b"}`
		r.create("O", `"subjects":["o.*"],"retention":"`+retention+`"`)
		r.create("T", `"sources":[`+a+`]`)
		r.publish("a1")
		r.update("T", `"sources":[`+a+`,`+b+`]`)
		r.publish("b1")
		r.wait()
		r.hasConsumers("O", 2)
		r.publish("a2")
		r.update("T", `"sources":[`+b+`]`)
		r.publish("b2")
		r.wait()
		r.holds("T", "a1 b1 a2 b2")
		r.holds("O", "")
		r.hasConsumers("O", 1)
	}
}

func TestInterestOfACopyBeginsWithTheResponse(t *testing.T) {
	r := newCopyRig(t)
	const full = `"max_msgs":1,"discard":"new",`
	r.create("O", `"subjects":["o.*"],"retention":"interest"`)
	r.create("T", full+`"sources":[{"name":"O","filter_subject":"o.a"}]`)
	r.publish("a1 b1")
	r.update("T", full+`"sources":[{"name":"O"}]`)
	r.publish("b2 a2")
	r.holds("O", "b2 a2")
	r.update("T", `"sources":[{"name":"O"}]`)
	r.wait()
	r.holds("T", "a1 b2 a2")
	r.holds("O", "")
}

func TestUsersConsumerAcknowledgesOnlyWhatItsFilterHadSelected(t *testing.T) {
	r := newCopyRig(t)
	consumer := func(filter string) {
		r.must("CONSUMER.DURABLE.CREATE.O.C", `{"stream_name":"O","config":{"durable_name":"C","deliver_subject":"d","ack_policy":"flow_control",`+
			`"filter_subject":"`+filter+`"}}`)
	}
	r.create("O", `"subjects":["o.*"],"retention":"workqueue"`)
	consumer("o.a")
	r.create("T", `"sources":[{"name":"O","consumer":{"name":"C","deliver_subject":"d"}}]`)
	r.publish("a1 b1 b2")
	r.wait()
	consumer("o.b")
	r.publish("b3")
	r.wait()
	r.holds("T", "a1 b1 b2 b3")
	r.holds("O", "")
}

func TestCopiesSurviveTheChangeToInterestRetention(t *testing.T) {
	for _, copied := range []string{`"mirror":{"name":"O"%s}`, `"sources":[{"name":"O"%s}]`} {
		eachOriginKind(t, func(r *copyRig, via string) {
			copied := fmt.Sprintf(copied, via)
			r.create("O", `"subjects":["o.*"]`)
			r.create("T", `"max_msgs":1,"discard":"new",`+copied) // it lags behind
			r.publish("a1 a2")
			r.wait()
			r.update("O", `"subjects":["o.*"],"retention":"interest"`)
			r.publish("a3")
			r.wait()
			r.reboot()
			r.publish("a4")
			r.update("T", copied)
			r.wait()
			r.wait()
			r.holds("T", "a1 a2 a3 a4")
			r.holds("O", "")

			r.update("O", `"subjects":["o.*"]`)
			r.publish("a5")
			r.wait()
			r.holds("T", "a1 a2 a3 a4 a5")
			r.must("STREAM.DELETE.T", "")
			r.wait()
			r.hasConsumers("O", 0)
		})
	}
}

func TestRestartKeepsWhatAMemoryConsumerIsOwed(t *testing.T) {
	for _, name := range []string{`"durable_name":"C"`, `"name":"C","inactive_threshold":60000000000`} {
		r := newCopyRig(t)
		consumer := `{"stream_name":"O","config":{` + name + `,"ack_policy":"explicit","mem_storage":true}}`
		r.create("O", `"subjects":["o.*"],"retention":"interest"`)
		r.must("CONSUMER.CREATE.O.C", consumer)
		r.publish("a1 a2")
		r.request("$JS.API.CONSUMER.MSG.NEXT.O.C", "1")
		r.reboot()
		r.publish("a3")
		r.holds("O", "a1 a2 a3")
		if got := r.must("CONSUMER.CREATE.O.C", consumer); !strings.Contains(got, `"num_pending":3`) {
			t.Errorf("after the restart: %s", got)
		}
	}
}

func TestCopiesNoticeThatAMemoryOriginHasRestarted(t *testing.T) {
	eachOriginKind(t, func(r *copyRig, via string) {
		r.create("O", `"subjects":["o.*"],"storage":"memory"`)
		r.create("T", `"sources":[{"name":"O"`+via+`}]`)
		r.create("M", `"mirror":{"name":"O"`+via+`}`)
		r.publish("a1 a2")
		r.wait()
		r.reboot()
		r.publish("b1 b2 b3")
		r.wait()
		r.holds("T", "a1 a2 b1 b2 b3")
		if before, after := r.sourceField("T", 1), r.sourceField("T", 3); before[1] != after[1] || before[5] == after[5] {
			r.t.Errorf("want one sequence under two identities: %q, %q", before, after)
		}
		r.holds("M", "a1 a2")
		if got := r.must("STREAM.INFO.M", ""); !strings.Contains(got, "recreated") {
			r.t.Errorf("the mirror reports nothing: %s", got)
		}
	})
}

func TestCopiesNoticeThatAMirrorHasStartedOver(t *testing.T) {
	for _, retention := range []string{"limits", "interest"} {
		eachOriginKind(t, func(r *copyRig, via string) {
			r.create("O", `"subjects":["o.*"]`)
			r.create("M", `"mirror":{"name":"O"},"retention":"`+retention+`"`)
			r.create("T", `"sources":[{"name":"M"`+via+`}]`)
			r.wait()
			r.publish("a1 a2")
			r.wait()
			r.must("STREAM.DELETE.O", "")
			r.create("O", `"subjects":["o.*"]`)
			r.must("STREAM.PURGE.M", "")
			r.publish("b1 b2 b3")
			r.wait()
			r.holds("T", "a1 a2 b1 b2 b3")
			r.reboot() // the new incarnation is stored
			r.publish("b4")
			r.wait()
			r.holds("T", "a1 a2 b1 b2 b3 b4")
		})
	}
}

// The first message that the filter selects after the restart has a higher sequence than the last one before it.
func TestCopiesWithAFilterNoticeThatAMirrorHasStartedOver(t *testing.T) {
	for _, retention := range []string{"limits", "interest"} {
		eachOriginKind(t, func(r *copyRig, via string) {
			r.create("O", `"subjects":["o.*"]`)
			r.create("M", `"mirror":{"name":"O"},"retention":"`+retention+`"`)
			r.create("T", `"sources":[{"name":"M","filter_subject":"o.a"`+via+`}]`)
			r.create("N", `"mirror":{"name":"M","filter_subject":"o.a"`+via+`}`)
			r.wait()
			r.publish("a1")
			r.wait()
			r.must("STREAM.DELETE.O", "")
			r.create("O", `"subjects":["o.*"]`)
			r.must("STREAM.PURGE.M", "")
			r.publish("b1 a2")
			r.wait()
			r.holds("N", "a1")
			r.reboot()
			r.publish("a3")
			r.wait()
			r.holds("T", "a1 a2 a3")
		})
	}
}

func TestPromotedMirrorFiresOnlyWhatIsStillDue(t *testing.T) {
	for _, mirror := range []string{`{"name":"O"}`, `{"name":"O","subject_transforms":[{"src":"o.*","dest":"m.{{wildcard(1)}}"}]}`} {
		r := newCopyRig(t)
		const schedules = `"allow_msg_schedules":true,"subjects":["o.*"`
		send := func(subject, fields string) {
			hdr := "NATS/1.0\r\n" + fields + "\r\n\r\n"
			r.send(r.conn, fmt.Sprintf("HPUB o.%s %d %d\r\n%s%[1]s\r\n", subject, len(hdr), len(hdr)+len(subject), hdr))
		}
		schedule := func(subject string, in time.Duration) {
			at := time.Unix(0, r.now.Wall).Add(in).UTC().Format(time.RFC3339)
			send(subject, "Nats-Schedule: @at "+at+"\r\nNats-Schedule-Target: o.target")
		}
		r.create("O", schedules+`]`)
		r.create("M", `"mirror":`+mirror)
		schedule("fired", time.Second)
		schedule("cancelled", 20*time.Second)
		schedule("due", 20*time.Second)
		send("cancel", "Nats-Scheduler: o.cancelled\r\nNats-Schedule-Next: purge")
		r.wait()
		r.must("STREAM.DELETE.O", "")
		r.reboot()
		r.update("M", schedules+`,"m.*"]`)
		r.wait()
		r.holds("M", "fired cancelled cancel fired due") // two schedules that are over, and what was published
	}
}

// TestFeedOfADeletedCopyIsRemoved deletes the copy while the server of the origin is away.
func TestFeedOfADeletedCopyIsRemoved(t *testing.T) {
	for _, away := range []struct{ bySnapshot, restarts bool }{{false, true}, {true, true}, {true, false}} {
		c := newClusterOf(t, 3, func(config *engine.Config) { config.Cluster.Tags = []string{config.ServerName} })
		const there = `"placement":{"tags":["n2"]}`
		c.expect(1, "$JS.API.STREAM.CREATE.O", `{"name":"O","retention":"workqueue","placement":{"tags":["n1"]}}`, `"created"`)
		c.expect(1, "$JS.API.STREAM.CREATE.M", `{"name":"M","mirror":{"name":"O"},`+there+`}`, `"created"`)
		c.run(5)
		c.expect(1, "$JS.API.CONSUMER.NAMES.O", "", `"total":1`)
		c.kill(0)
		c.run(60)
		c.expect(1, "$JS.API.STREAM.DELETE.M", "", `"success":true`)
		if away.bySnapshot {
			for _, name := range []string{"A", "B", "C"} { // enough for a checkpoint of the catalog
				c.expect(1, "$JS.API.STREAM.CREATE."+name, `{"name":"`+name+`","metadata":{"text":"`+strings.Repeat("x", 40_000)+`"},`+there+`}`, `"created"`)
			}
			for i := 1; i < 3; i++ {
				c.rigs[i].node.Step(event.Input{Kind: event.Shutdown}) // takes a checkpoint
				c.settle()
				c.kill(i)
			}
			c.restart(1)
			c.restart(2)
			clear(c.rigs[1].out) // its client has to connect again
			c.run(60)
		}
		if away.restarts {
			c.restart(0)
		} else { // it has been cut off, and has led the origin all the time
			c.down[0] = false
			c.connect(0, 1)
			c.connect(0, 2)
		}
		c.run(100)
		c.expect(1, "$JS.API.CONSUMER.NAMES.O", "", `"total":0`)
	}
}

// TestSourceMissesNothingAfterARescue loses the last two messages of an origin, which its source has copied, and their sequences.
func TestSourceMissesNothingAfterARescue(t *testing.T) {
	c := newClusterOf(t, 5, func(config *engine.Config) {
		systemUsers(t)(config)
		config.Cluster.Tags = []string{map[bool]string{true: "origin", false: "other"}[config.ServerName <= "n3"], config.ServerName}
	})
	sys, app := c.asker("sys", 3), c.asker("app", 3)
	app("$JS.API.STREAM.CREATE.S", `{"name":"S","num_replicas":3,"placement":{"tags":["origin"]}}`, `"created"`)
	app("$JS.API.STREAM.CREATE.T", `{"name":"T","sources":[{"name":"S"}],"placement":{"tags":["n4"]}}`, `"created"`)
	app("$JS.API.STREAM.CREATE.M", `{"name":"M","mirror":{"name":"S"},"placement":{"tags":["n4"]}}`, `"created"`)
	app("S", "x", `"seq":1`)
	c.run(10)
	c.kill(0)
	c.run(60)
	app("S", "x", `"seq":2`)
	app("S", "x", `"seq":3`)
	c.run(10)
	for _, lost := range []int{1, 2, 4} {
		c.kill(lost)
	}
	c.restart(0)
	c.run(60)
	sys(rescueSubject, `{"quorum_needed":2}`, `"new_quorum":2`)
	sys(rescueSubject, `{"quorum_needed":1,"account":"APP","stream":"S"}`, `"new_quorum":1`)
	app("S", "x", `"seq":2`)
	c.run(60)
	app("$JS.API.STREAM.INFO.T", "", `"messages":4,`)
	app("$JS.API.STREAM.INFO.M", "", "recreated")
}

// together sends API requests, each a subject and a body, so that the server gets them in one step.
func (r *copyRig) together(requests ...string) {
	var text string
	for pair := range slices.Chunk(requests, 2) {
		text += fmt.Sprintf("PUB $JS.API.%s in %d\r\n%s\r\n", pair[0], len(pair[1]), pair[1])
	}
	r.send(r.conn, text)
}

// usersConsumer returns the subject and the body of the request that creates or updates the sourcing consumer C of O.
func usersConsumer(filter string) (subject, body string) {
	return "CONSUMER.DURABLE.CREATE.O.C",
		`{"stream_name":"O","config":{"durable_name":"C","deliver_subject":"d","ack_policy":"flow_control","filter_subject":"` + filter + `"}}`
}

func TestReplacedConsumerOfTheUserAcknowledgesNothingUncopied(t *testing.T) {
	r := newCopyRig(t)
	r.create("O", `"subjects":["o.*"],"retention":"workqueue"`)
	r.must(usersConsumer("o.a"))
	r.create("T", `"sources":[{"name":"O","consumer":{"name":"C","deliver_subject":"d"}}]`)
	r.publish("b1 a1")
	r.wait()
	r.must("CONSUMER.DELETE.O.C", "")
	r.must(usersConsumer("o.b"))
	r.publish("b2")
	r.wait()
	r.holds("T", "a1 b2")
	r.holds("O", "b1")
}

// The copy connects in each of the steps that the update of its origin takes.
func TestExternalCopyThatConnectsWhileItsOriginGetsInterestRetention(t *testing.T) {
	create := []string{"STREAM.CREATE.T", `{"name":"T","max_msgs":1,"discard":"new","sources":[` + externalO + `]}`}
	update := []string{"STREAM.UPDATE.O", `{"name":"O","subjects":["o.*"],"retention":"interest"}`}
	for _, requests := range [][]string{slices.Concat(create, update), slices.Concat(update, create)} {
		r := newCopyRig(t)
		r.create("O", `"subjects":["o.*"]`)
		r.together(requests...)
		r.wait()
		r.publish("a1 a2 a3")
		r.wait()
		r.reboot()
		r.update("T", `"sources":[`+externalO+`]`)
		r.wait()
		r.holds("T", "a1 a2 a3")
		r.hasConsumers("O", 1)
	}
}

func TestInterestIsKeptForAWhileForAnExternalCopyThatIsNotSubscribed(t *testing.T) {
	r := newCopyRig(t)
	r.create("O", `"subjects":["o.*"]`)
	r.must("CONSUMER.CREATE.O", `{"stream_name":"O","config":{"name":"JS_SRC_x","direct":true,"sourcing":true,"deliver_subject":"d"}}`)
	r.update("O", `"subjects":["o.*"],"retention":"interest"`)
	r.publish("a1")
	r.wait()
	r.holds("O", "a1")
	for range 4 {
		r.wait()
	}
	r.holds("O", "")
	r.hasConsumers("O", 0)
}

func TestExternalCopyChangesItsFilterBetweenTwoTimesOfInterest(t *testing.T) {
	r := newCopyRig(t)
	const interest = `"subjects":["o.*"],"retention":"interest"`
	sourcing := func(filter string) string {
		return `"sources":[{"name":"O","filter_subject":"` + filter + `"` + originKinds["external"] + `}]`
	}
	r.create("O", interest)
	r.create("T", sourcing("o.a"))
	r.wait()
	r.update("O", `"subjects":["o.*"]`)
	r.update("T", sourcing("o.b"))
	r.wait()
	r.update("O", interest)
	r.publish("b1")
	r.wait()
	r.holds("T", "b1")
}
