//go:build unix

package main

import (
	"flag"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/spec/gate"
)

// flood publishes messages with several headers, whose order varies, on as many subjects below a prefix.
func (s *site) flood(prefix string, n, size int) {
	for i := range n {
		m := &nats.Msg{Subject: fmt.Sprint(prefix, ".", i), Header: nats.Header{"a": {"1"}, "B": {"2", "3"}, "c": {""}}, Data: make([]byte, size)}
		must(s.js.PublishMsgAsync(m, jetstream.WithStallWait(patience)))(s.t)
	}
	<-s.js.PublishAsyncComplete()
}

func expectSwitch(t *testing.T, from, to string) string {
	t.Helper()
	return startFollowing(t, "--from", from, "--to", to, "--switch", "--idle", "1ms").await("Clients may switch").out.String()
}

func TestImportFollowsInBulkAndByteForByte(t *testing.T) {
	gate.Only(t, "moves a lot of data")

	const users = `jetstream {}, authorization { users: [{user: all, password: p},
		{user: limited, password: p, permissions: {publish: {deny: "$JS.API.CONSUMER.CREATE.>"}}}] }`
	for _, test := range []struct {
		weir bool
		user string
	}{{false, "all"}, {true, "all"}, {false, "limited"}} {
		t.Run(fmt.Sprint(test), func(t *testing.T) {
			t.Parallel()
			old := strings.Replace(startLeafServer(t, test.weir, users).url, "//", "//"+test.user+":p@", 1)
			from, target := connectSite(t, old), startServer(t, t.TempDir()).url
			configs := []jetstream.StreamConfig{{Name: "MANY"}, {Name: "FEW"}, {Name: "JOBS", Retention: jetstream.WorkQueuePolicy}}
			for _, config := range configs {
				config.Subjects, config.MaxAge = []string{config.Name + ".*"}, time.Hour
				must(from.js.CreateStream(t.Context(), config))(t)
				from.fill(config.Name+".first", 1)
			}
			startFollowing(t, "--from", old, "--to", target).await("Caught up").kill()

			from.flood("MANY", 700, 10_000) // more than one pull
			for _, config := range configs {
				from.fill(config.Name+".caf\ufffd", 1)
				from.fill(config.Name+".caf\xe9", 2)
			}
			reads := must(from.js.Conn().SubscribeSync("$JS.API.STREAM.MSG.GET.MANY"))(t)
			noError(t, from.js.Conn().Flush())

			out := expectSwitch(t, old, target)
			requests, _, _ := reads.Pending()
			if slow := test.user == "limited"; requests >= 700 != slow || strings.Contains(out, "slower than a consumer") != slow {
				t.Errorf("%d messages were read by requests:\n%s", requests, out)
			}
			expectImport(t, old, target, 0, "MANY: was there already: 704 messages and 0 consumers", "3 of 3")
		})
	}
}

func TestImportFollowsARewrittenBucketNearTheLimit(t *testing.T) {
	gate.Only(t, "starts several processes")

	const limited = "jetstream {}, accounts { A { jetstream: {max_file: 2MB}, users: [{user: u, password: p}] } }, no_auth_user: u"
	old, target := startReference(t, 1), startLeafServer(t, true, limited).url
	from := connectSite(t, old)
	must(from.js.CreateKeyValue(t.Context(), jetstream.KeyValueConfig{Bucket: "B"}))(t)
	from.fill("$KV.B.stays", 1)
	from.flood("$KV.B", 180, 10_000)
	startFollowing(t, "--from", old, "--to", target).await("Caught up").kill()

	from.flood("$KV.B", 180, 10_000)
	expectSwitch(t, old, target)
	expectImport(t, old, target, 0, "was there already: 181 messages")
}

func TestWayBackNamesTheJobsThatWillRunAgain(t *testing.T) {
	gate.Only(t, "starts several processes")

	weir := startServer(t, t.TempDir()).url
	from := connectSite(t, weir)
	must(from.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "ORDERS"}))(t)
	config := jetstream.StreamConfig{Name: "JOBS", Retention: jetstream.WorkQueuePolicy, Sources: []*jetstream.StreamSource{{Name: "ORDERS"}}}
	must(must(from.js.CreateStream(t.Context(), config))(t).CreateConsumer(t.Context(), jetstream.ConsumerConfig{Durable: "c", AckWait: time.Hour}))(t)
	from.fill("ORDERS", 5)
	jobs := from.take("JOBS", "c", 5)

	from.ack(jobs[1:])
	expectImport(t, weir, startReference(t, 1), 1, "nats-server copies the sequences 2 to 5 of ORDERS a second time")
	from.ack(jobs[:1])
	expectImport(t, weir, startReference(t, 1), 0, "opt_start_seq 6")

	// With nothing to repeat, the application's own configuration still fits.
	noError(t, must(from.js.Stream(t.Context(), "ORDERS"))(t).Purge(t.Context()))
	back := startReference(t, 1)
	expectImport(t, weir, back, 0)
	must(connectSite(t, back).js.CreateStream(t.Context(), config))(t)
}

var followMessages = flag.Int("follow-messages", 0, "run TestImportKeepsUp with this many messages")

// TestImportKeepsUp follows a stream of nats-server whose publisher waits only for its acks, and logs the rate and the pause.
func TestImportKeepsUp(t *testing.T) {
	if *followMessages == 0 {
		t.Skip("run make follow")
	}
	const burst = 100
	old, target := startReference(t, 1), startServer(t, t.TempDir()).url
	from, to := connectSite(t, old), connectSite(t, target)
	must(from.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "S", Subjects: []string{"s.*"}}))(t)
	f := startFollowing(t, "--from", old, "--to", target).await("Caught up")

	began := time.Now()
	for range max(*followMessages/burst, 1) {
		from.flood("s", burst, 200)
	}

	paused := time.Now()
	f.word().await("Clients may switch")
	messages := must(to.js.Publish(t.Context(), "s.next", nil))(t).Sequence - 1
	pause := time.Since(paused)

	<-f.ended
	each := (f.cmd.ProcessState.UserTime() + f.cmd.ProcessState.SystemTime()) / time.Duration(messages)
	t.Logf("%.0f messages a second, a pause of %v, %v of the import's processor time for each:\n%s", float64(messages)/paused.Sub(began).Seconds(), pause, each, f.out)
	expectImport(t, old, target, 0, fmt.Sprint("was there already: ", messages, " messages"))
}
