package integration

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"weir/node/broker/exports"
	"weir/node/engine"
)

func TestAWithdrawnPullEndsAlthoughTheExporterObservesEverything(t *testing.T) {
	const importer, observer = 2, 3
	shared := importing(nextW)
	shared[0].Exports[0].Responses = exports.Streamed

	for server := range 3 { // one of them leads the consumer
		t.Run(fmt.Sprint("importer on n", server+1), func(t *testing.T) {
			f := newFailoverOn(newClusterOf(t, 3, rightsConfig(t, "GUEST", nil, shared...)), `,"max_deliver":1`)
			for _, r := range f.rigs {
				r.open(observer, `"headers":true`)
				r.send(observer, "SUB > 1\r\n")
			}
			home := f.rigs[server]
			home.open(importer, `"user":"sender","headers":true`)
			home.send(importer, "SUB inbox 1\r\n")
			home.pub(importer, "far."+nextW, "inbox", "100")
			f.store("before")
			if got := home.read(importer); !ackSubjects.MatchString(got) {
				t.Fatalf("before the withdrawal, the importer has got %q", got)
			}

			for _, r := range f.rigs {
				r.node.Engine().SetAccounts(r.config.Accounts, nil)
			}
			f.store("a")
			f.store("b")
			f.run(2)
			if got, waiting := home.read(importer), f.consumerInfo().NumWaiting; got != "" || waiting != 0 {
				t.Errorf("the importer has got %q, and %d pull requests wait", got, waiting)
			}
			f.pull("5")
			f.expectDeliveryCounts(1, 1)
		})
	}
}

// Without acks, a delivery that reaches nobody cannot be taken back.
func TestAWithdrawnPullTakesNoMessages(t *testing.T) {
	const importer, worker, withoutJetStream = 2, 3, 3
	shared := importing(nextW)
	shared[0].Exports[0].Responses = exports.Streamed
	configure := rightsConfig(t, "GUEST", nil, shared...)

	for server := range 4 { // one of the first three leads the consumer
		t.Run(fmt.Sprint("importer on n", server+1), func(t *testing.T) {
			c := newClusterOf(t, 3, configure)
			if server == withoutJetStream {
				c.add(func(config *engine.Config) {
					configure(config)
					config.JetStream = engine.JetStream{}
				})
				for i := range withoutJetStream {
					c.connect(withoutJetStream, i)
				}
			}
			c.create("S", 3)
			c.run(20)
			c.expect(0, "$JS.API.CONSUMER.CREATE.S.W", `{"stream_name":"S","config":{"durable_name":"W","ack_policy":"none"}}`, `"created"`)
			home := c.rigs[server]
			home.open(importer, `"user":"sender","headers":true`)
			home.send(importer, "SUB inbox 1\r\n")
			home.pub(importer, "far."+nextW, "inbox", "100")
			c.expect(0, "S", "before", `"seq"`)
			c.run(2)
			if got := home.read(importer); !strings.Contains(got, "before") {
				t.Fatalf("before the withdrawal, the importer has got %q", got)
			}

			home.node.Engine().SetAccounts(home.config.Accounts, nil)
			c.run(1)
			c.expect(0, "S", "after", `"seq"`)
			c.run(2)
			c.rigs[0].open(worker, `"headers":true`)
			c.rigs[0].send(worker, "SUB own 1\r\n")
			c.rigs[0].pub(worker, nextW, "own", "1")
			c.run(2)
			if got := c.rigs[0].read(worker); !strings.Contains(got, "after") {
				t.Errorf("the next worker has got %q", got)
			}
		})
	}
}

func TestAPullGoesOnWhenItsImportIsRestored(t *testing.T) {
	const importer = 2
	shared := importing(nextW)
	shared[0].Exports[0].Responses = exports.Streamed
	shared[0].Exports[0].ThresholdNanos = int64(time.Hour)

	for server := range 3 { // one of them leads the consumer
		t.Run(fmt.Sprint("importer on n", server+1), func(t *testing.T) {
			c := newClusterOf(t, 3, rightsConfig(t, "GUEST", nil, shared...))
			c.create("S", 3)
			c.run(20)
			c.expect(0, "$JS.API.CONSUMER.CREATE.S.W", `{"stream_name":"S","config":{"durable_name":"W","ack_policy":"none"}}`, `"created"`)
			home := c.rigs[server]
			home.open(importer, `"user":"sender","headers":true`)
			home.send(importer, "SUB inbox 1\r\n")
			home.pub(importer, "far."+nextW, "inbox", "100")
			c.settle()

			for _, imports := range [][]exports.Account{nil, shared} {
				for _, r := range c.rigs {
					r.node.Engine().SetAccounts(r.config.Accounts, imports)
				}
				c.run(2)
			}
			c.expect(0, "S", "job", `"seq"`)
			c.run(2)
			if got := home.read(importer); !strings.Contains(got, "job") {
				t.Errorf("the importer has got %q", got)
			}
		})
	}
}
