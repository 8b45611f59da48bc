//go:build unix

package embedded

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/model/jsapi"
	"weir/spec/browser"
	"weir/spec/gate"
)

// trial is the consumer "c" of a stream of its own. The stream has two messages on the subject NAME.a, and then one on NAME.b.
type trial struct {
	name string
	nc   *nats.Conn
	js   jetstream.JetStream
}

// pull leaves a pull request with the given further fields waiting, and returns where its messages arrive.
func (c trial) pull(batch int, fields string) *nats.Subscription {
	inbox := must(c.nc.SubscribeSync(nats.NewInbox()))
	must(0, c.nc.PublishRequest("$JS.API.CONSUMER.MSG.NEXT."+c.name+".c", inbox.Subject, fmt.Appendf(nil, `{"batch":%d%s}`, batch, fields)))
	return inbox
}

func (c trial) take() *nats.Msg { return must(c.pull(1, "").NextMsg(patience)) }

func (c trial) finishOne() { must(0, c.take().AckSync(nats.AckWait(patience))) }

func (c trial) waitForMore() { c.pull(10, "") }

func (c trial) publish(token string, size int) {
	must(c.js.Publish(context.Background(), c.name+"."+token, make([]byte, size)))
}

func (c trial) pause() {
	must(c.js.PauseConsumer(context.Background(), c.name, "c", time.Now().Add(time.Hour)))
}

func (c trial) info() *jetstream.ConsumerInfo {
	return must(c.js.Consumer(context.Background(), c.name, "c")).CachedInfo()
}

// exchangeOne acknowledges the last delivery, if there is one, and takes the next.
func (c trial) exchangeOne() {
	c.publish("a", 0)
	if last := c.info().Delivered; last.Consumer > 0 {
		must(c.nc.Request(fmt.Sprintf("$JS.ACK.%s.c.1.%d.%d.0.0", c.name, last.Stream, last.Consumer), nil, patience))
	}
	c.take()
}

// replayLonger begins the consumer anew with one more message, unless it is being read. The pause before that message is as long as the
// previous replay, so that one is soon long enough to be seen.
func (c trial) replayLonger() {
	if info := c.info(); info.NumPending == 0 || info.NumWaiting == 0 {
		c.publish("a", 0)
		must(0, c.js.DeleteConsumer(context.Background(), c.name, "c"))
		must(c.js.CreateConsumer(context.Background(), c.name, info.Config))
		c.pull(1000, "")
	}
}

// subscribeToMegabytes subscribes to the deliver subject, and adds more to the stream than a consumer sends at once.
func (c trial) subscribeToMegabytes() {
	must(c.nc.SubscribeSync("to." + c.name))
	for range 8 {
		c.publish("a", 1<<19)
	}
}

// diagnoses has each reason that the console gives for a consumer, with each of its explanations. A consumer gets the fields of config,
// in which @ stands for the stream's name. Then begin runs once, and repeat before each look at the console.
var diagnoses = []struct {
	config        string
	begin, repeat func(trial)
	heading, text string
}{
	{begin: trial.pause, heading: "Not delivering: paused", text: "nats consumer resume"},
	{begin: func(c trial) { c.pause(); c.waitForMore() }, heading: "Not delivering: paused", text: "The pause ends in"},
	{heading: "Not delivering: nobody pulls", text: "3 messages to deliver"},
	{config: `,"deliver_subject":"to.@","deliver_group":"g"`, heading: "Not delivering: nobody subscribes", text: "in the queue group g"},
	{config: `,"filter_subject":"@.rare"`, heading: "no match yet", text: "The stream holds 3 messages"},
	{config: `,"filter_subject":"@.later","deliver_policy":"new"`, heading: "caught up", text: "nothing to deliver"},
	{config: `,"max_ack_pending":2`, begin: trial.waitForMore, heading: "Not delivering: at max_ack_pending", text: "--max-pending 4"},
	{repeat: func(c trial) { c.publish("a", 0); c.finishOne() }, heading: "delivering", text: "3 messages to deliver and 0 unacknowledged."},
	{config: `,"max_ack_pending":1`, repeat: trial.exchangeOne, heading: "delivering", text: "the acks set the pace"},
	{
		config: `,"filter_subject":"@.a"`, begin: func(c trial) { c.finishOne(); c.finishOne() },
		heading: "caught up", text: "The stream is at sequence 3, and no message after 2 matches",
	},
	{begin: trial.waitForMore, heading: "waits for acks", text: "0 messages to deliver and 3 unacknowledged"},
	{
		config: `,"metadata":{"` + jsapi.MetadataSubjectOrder + `":"true"}`, begin: trial.waitForMore,
		heading: "waits for acks", text: "waits for the ack of the previous one",
	},
	{
		config: `,"priority_policy":"overflow","priority_groups":["g"]`, begin: func(c trial) { c.pull(1, `,"group":"g","min_pending":100`) },
		heading: "Not delivering: held back", text: "With priority groups",
	},
	{
		config: `,"deliver_subject":"to.@","rate_limit_bps":8`, begin: trial.subscribeToMegabytes,
		heading: "Not delivering: held back", text: "has a rate limit",
	},
	{
		config: `,"deliver_subject":"to.@","flow_control":true,"idle_heartbeat":3600000000000`, begin: trial.subscribeToMegabytes,
		heading: "Not delivering: held back", text: "With flow control",
	},
	{config: `,"replay_policy":"original"`, repeat: trial.replayLonger, heading: "Not delivering: held back", text: "replay policy original"},
}

// startTrials returns a server with a trial for each of the diagnoses.
func startTrials(t *testing.T) (*testServer, []trial) {
	s := newTestServer(t, true).start(`jetstream { store_dir: "@DIR@" }`)
	nc := s.connect()
	js := must(jetstream.New(nc, jetstream.WithDefaultTimeout(patience)))

	var trials []trial
	for i, d := range diagnoses {
		c := trial{fmt.Sprint("S", i), nc, js}
		must(js.CreateStream(t.Context(), jetstream.StreamConfig{Name: c.name, Subjects: []string{c.name + ".*"}, Description: timeAsText}))
		for _, token := range []string{"a", "a", "b"} {
			c.publish(token, 0)
		}
		request := `{"stream_name":"@","config":{"durable_name":"c","ack_policy":"explicit","ack_wait":3600000000000` + d.config + `}}`
		answer := must(nc.Request("$JS.API.CONSUMER.DURABLE.CREATE."+c.name+".c", []byte(strings.ReplaceAll(request, "@", c.name)), patience))
		if strings.Contains(string(answer.Data), `"error"`) {
			t.Fatalf("%s: %s", request, answer.Data)
		}
		if d.begin != nil {
			d.begin(c)
		}
		trials = append(trials, c)
	}
	return s, trials
}

const timeAsText = "2026-01-02T03:04:05.678Z"

func TestChromiumShowsWhyRealConsumersAreNotDelivering(t *testing.T) {
	gate.Only(t, "starts a browser")
	s, trials := startTrials(t)
	tab := browser.Start(t)
	tab.Open(s.http)
	const read = `async (address, selector) => {
		location.hash = address;
		while (document.querySelector('main')?.dataset.address !== location.hash) await new Promise(wake => setTimeout(wake, 10));
		return document.querySelector(selector)?.textContent ?? '';
	}`

	for i, d := range diagnoses {
		converges(t, func() string {
			if d.repeat != nil {
				d.repeat(trials[i])
			}
			shown := tab.Run(read, "consumer?account=$G&consumer=c&stream="+trials[i].name, ".why")
			if strings.HasPrefix(shown, d.heading) && strings.Contains(shown, d.text) {
				return ""
			}
			return fmt.Sprintf("the consumer of %s is shown as %q, want %q with %q", trials[i].name, shown, d.heading, d.text)
		})
	}

	shown := tab.Run(read, "stream?account=$G&stream=S0", "main")
	if !strings.Contains(shown, "description"+timeAsText) || !strings.Contains(shown, " UTC") {
		t.Errorf("the description should stay as it is, and times should be in UTC: %s", shown)
	}
}

func TestMonitoringDescribesConsumersAsTheAPIDoes(t *testing.T) {
	s, trials := startTrials(t)
	timeless := func(document []byte) (info jsapi.ConsumerInfo) {
		must(0, json.Unmarshal(document, &info))
		if info.Paused {
			info.PauseRemaining += time.Duration(info.TimeStamp)
		}
		info.TimeStamp, info.Config.Metadata = 0, nil // the API adds the server's version to the metadata
		return info
	}
	for _, c := range trials {
		converges(t, func() string {
			answer := must(c.nc.Request("$JS.API.CONSUMER.INFO."+c.name+".c", nil, patience))
			shown := s.figure("/jsz?consumers=true&config=true account_details.stream_detail.name=" + c.name + ".consumer_detail.name=c")
			return cmp.Diff(timeless(answer.Data), timeless(must(json.Marshal(shown))))
		})
	}
}
