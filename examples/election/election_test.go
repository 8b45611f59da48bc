package election

import (
	"context"
	"flag"
	"fmt"
	"log"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"pgregory.net/rapid"

	"weir/sim/weirtest"
	"weir/sim/weirtest/faultgen"
	"weir/spec/gate"
	_ "weir/spec/testseed"
)

func TestMain(m *testing.M) {
	// To try more cases, pass for example -rapid.checks=500.
	if err := flag.Set("rapid.checks", "40"); err != nil {
		log.Fatal(err)
	}
	m.Run()
}

func TestOneInstanceLeadsAtATimeAndADeadLeaderIsReplaced(t *testing.T) {
	gate.Only(t, "simulates many runs")
	const faultsLast = 3 * TTL

	faultgen.Check(t, 3, faultsLast, rapid.IntRange(2, 4), func(t faultgen.T, c *weirtest.Cluster, faults weirtest.Schedule, instances int) {
		seen := &leaders{t: t}
		var kill []func()
		for id := range instances {
			kill = append(kill, startInstance(t, c, id, seen))
		}

		c.Play(faults)
		time.Sleep(faultsLast)
		c.Heal()
		time.Sleep(2 * TTL) // a key that nobody renews may have to expire first

		first := seen.only("after the faults")
		time.Sleep(TTL)
		if next := seen.only("without faults"); next != first {
			t.Fatalf("%+v has lost its lease to %+v without a fault", first, next)
		}

		kill[first.instance]()
		time.Sleep(TTL + 2*interval)
		seen.only("after the leader has died")
	})
}

func TestALeaderStopsAndReleasesOnlyItsOwnKey(t *testing.T) {
	for cause, wantHolder := range map[string]string{"shutdown": "", "deleted": "", "taken": "other"} {
		weirtest.Simulate(t, 1, func(t *testing.T, c *weirtest.Cluster) {
			js, err := jetstream.New(c.Connect())
			if err != nil {
				t.Fatal(err)
			}
			bucket, err := CreateBucket(t.Context(), js, "ELECTION")
			if err != nil {
				t.Fatal(err)
			}

			ctx, shutDown := context.WithCancel(t.Context())
			defer shutDown()
			Campaign(ctx, bucket, "first", func(leading context.Context, _ uint64) {
				defer shutDown()
				switch cause {
				case "shutdown":
					shutDown()
				case "deleted":
					err = bucket.Delete(ctx, key)
				case "taken":
					_, err = bucket.PutString(ctx, key, "other")
				}
				began := time.Now()
				<-leading.Done()
				if took := time.Since(began); err != nil || took >= 2*interval {
					t.Errorf("%s: the leader has stopped after %v (error: %v)", cause, took, err)
				}
			})

			holder := ""
			if entry, err := bucket.Get(t.Context(), key); err == nil {
				holder = string(entry.Value())
			}
			if holder != wantHolder {
				t.Errorf("%s: the key is held by %q, want %q", cause, holder, wantHolder)
			}
		}, weirtest.Servers(3))
	}
}

// startInstance runs a candidate on a connection of its own. kill stops the candidate, and leaves its key behind as a crash would.
func startInstance(t faultgen.T, c *weirtest.Cluster, id int, seen *leaders) (kill func()) {
	js, err := jetstream.New(c.Connect())
	if err != nil {
		t.Fatal(err)
	}
	bucket, err := CreateBucket(t.Context(), js, "ELECTION")
	if err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		Campaign(ctx, bucket, fmt.Sprint("instance-", id), func(ctx context.Context, token uint64) {
			seen.begin(term{id, token})
			<-ctx.Done()
			seen.end(term{id, token})
		})
	})
	kill = func() {
		js.Conn().Close()
		cancel()
		running.Wait()
	}
	t.Cleanup(kill)
	return kill
}

// term is one instance's time as the leader.
type term struct {
	instance int
	token    uint64
}

// leaders checks that terms do not overlap, and that their tokens rise.
type leaders struct {
	t faultgen.T

	mu        sync.Mutex
	active    []term
	lastToken uint64
	problems  []string
}

func (l *leaders) begin(next term) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.active) > 0 {
		l.problems = append(l.problems, fmt.Sprintf("%+v was elected while %+v was leading", next, l.active))
	}
	if next.token <= l.lastToken {
		l.problems = append(l.problems, fmt.Sprintf("%+v was elected after token %d", next, l.lastToken))
	}
	l.active = append(l.active, next)
	l.lastToken = next.token
}

func (l *leaders) end(over term) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.active = slices.DeleteFunc(l.active, func(each term) bool { return each == over })
}

// only returns the current term. It fails the test if there is none, or if an election so far was wrong.
func (l *leaders) only(when string) term {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.problems) > 0 {
		l.t.Fatal(l.problems)
	}
	if len(l.active) == 0 {
		l.t.Fatalf("nobody leads %s", when)
	}
	return l.active[0]
}
