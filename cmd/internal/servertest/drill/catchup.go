//go:build unix

package drill

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/cmd/internal/servertest/testbed"
	"weir/model/rules"
)

// CatchUpOptions configures CatchUp.
type CatchUpOptions struct {
	Options
	// Kind is one of StreamKinds, and Megabytes about the size of that stream on the disk.
	Kind      string
	Megabytes int
	// Volumes is the size of the tmpfs that each server gets, in multiples of Megabytes; 0: none. Mounting needs root.
	Volumes float64
	// Previous, if set, is the binary of the previous release. It fills the stream, and an extra round replaces it.
	Previous string
}

// The kinds of streams whose replicas come to have different files.
const (
	limited    = "limited"
	compressed = "compressed"
	bucket     = "bucket"
)

// StreamKinds are the values of CatchUpOptions.Kind.
var StreamKinds = []string{limited, compressed, bucket}

const (
	livedStream = "LIVED"
	livedBytes  = 16 << 10 // of a payload
	perMegabyte = (1 << 20) / livedBytes
	// A server misses missedMegabytes, which is more than its leader's log keeps, and may receive twice as much for that.
	missedMegabytes = 20
	// tricklePause lies between the messages that are published while a server catches up.
	tricklePause = 5 * time.Millisecond
	// comparedMessages is how many messages are read from each replica in the end.
	comparedMessages = 1000
)

// catchUp is the state of CatchUp.
type catchUp struct {
	*run
	CatchUpOptions
	js    jetstream.JetStream
	noise *rand.ChaCha8
	sent  int
}

// CatchUp restarts the servers of a cluster in turn while clients work, and has each miss 20 MiB of a large stream that has lived. Each must
// become healthy while the stream grows, and receive less than 40 MiB besides the state and the new messages. Report.Times has how long that took.
func CatchUp(ctx context.Context, o CatchUpOptions) (*Report, error) {
	return withDir(o.Options, func(dir string, report *Report) (err error) {
		addresses, err := stableAddresses(clusterSize)
		if err != nil {
			return err
		}
		cluster, err := testbed.New(testbed.Options{
			Nodes: clusterSize, Dir: dir, Addresses: addresses, Command: []string{cmp.Or(o.Previous, o.Binary)}, Env: o.Env, Anonymous: true,
			JetStream: "max_file_store: 1TB", // it counts bytes before compression, and the volume alone is to be the limit
		})
		if err != nil {
			return err
		}

		for i := 0; i < clusterSize && o.Volumes > 0; i++ {
			data := cluster.Servers[i].DataDir()
			if err := mountVolume(data, int(o.Volumes*float64(o.Megabytes))); err != nil {
				return err
			}
			defer func() { err = errors.Join(err, exec.Command("umount", data).Run()) }()
		}

		defer cluster.KillAll()
		if err := startAll(ctx, cluster); err != nil {
			return err
		}
		return runSchedule(ctx, &o.Options, cluster, report, func(r *run) error {
			return (&catchUp{run: r, CatchUpOptions: o, noise: rand.NewChaCha8([32]byte{})}).schedule(ctx)
		})
	})
}

func mountVolume(dir string, megabytes int) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if out, err := exec.Command("mount", "-t", "tmpfs", "-o", fmt.Sprintf("size=%dm", megabytes), "none", dir).CombinedOutput(); err != nil {
		return fmt.Errorf("mount a volume at %s, which needs root on Linux: %w: %s", dir, err, out)
	}
	return nil
}

func (c *catchUp) schedule(ctx context.Context) error {
	conn, err := nats.Connect(c.cluster.URLs(), nats.MaxReconnects(-1))
	if err != nil {
		return err
	}
	defer conn.Close()
	if c.js, err = jetstream.New(conn, jetstream.WithPublishAsyncTimeout(requestMax)); err != nil {
		return err
	}
	if err := c.age(ctx); err != nil {
		return fmt.Errorf("fill the stream: %w", err)
	}

	err = c.underLoad(ctx, traffic{clients: c.Clients, pause: lightPause, interruptible: true}, func() error {
		if err := c.upgrade(ctx); err != nil {
			return err
		}
		return c.eachServer("round %d: healthy after %v", func(s *testbed.Server, round int) (time.Duration, error) {
			took, received, err := c.restart(ctx, s, round%2 == 1)
			if received >= 2*missedMegabytes {
				c.report.Wrong = append(c.report.Wrong, fmt.Sprintf("%s missed %d MiB and received %d", s.Name, missedMegabytes, received))
			}
			return took, err
		})
	})
	if err != nil {
		return err
	}
	return c.compareReplicas(ctx)
}

// age creates the stream and writes a third more than it will hold. Each server restarts on the way, so that it compacts at its own times.
func (c *catchUp) age(ctx context.Context) error {
	config := jetstream.StreamConfig{Name: livedStream, Subjects: []string{livedStream + ".*"}, Replicas: clusterSize}
	switch c.Kind {
	case limited:
		config.MaxBytes = int64(c.Megabytes) << 20
	case compressed:
		config.Compression = jetstream.S2Compression
	case bucket:
		config.MaxMsgsPerSubject = 1
	default:
		return fmt.Errorf("there is no kind of stream %q; there are %v", c.Kind, StreamKinds)
	}
	if _, err := c.js.CreateStream(ctx, config); err != nil {
		return err
	}

	third := c.Megabytes * perMegabyte / 3
	for _, s := range c.cluster.Servers {
		if err := errors.Join(c.write(ctx, third), s.Stop(), startAll(ctx, c.cluster)); err != nil {
			return err
		}
	}
	return errors.Join(c.write(ctx, third), startAll(ctx, c.cluster))
}

// next returns a new message. A quarter of it compresses. Once all keys exist, most writes go to a few of them.
func (c *catchUp) next() *nats.Msg {
	key, keys := c.sent, c.Megabytes*perMegabyte*4/5
	if random := rand.New(c.noise); key >= keys {
		if key = random.IntN(keys); random.IntN(5) < 3 {
			key %= perMegabyte
		}
	}
	c.sent++

	m := &nats.Msg{Subject: fmt.Sprint(livedStream, ".", key), Data: make([]byte, livedBytes)}
	_, _ = c.noise.Read(m.Data[:livedBytes*3/4])
	return m
}

// write publishes until a number of messages have been acknowledged.
func (c *catchUp) write(ctx context.Context, messages int) error {
	for messages > 0 {
		err := retry(ctx, func(ctx context.Context) (err error) {
			var acks []jetstream.PubAckFuture
			for range min(messages, perMegabyte) {
				ack, err := c.js.PublishMsgAsync(c.next())
				if err != nil {
					return err
				}
				acks = append(acks, ack)
			}

			for _, ack := range acks {
				select {
				case <-ack.Ok():
					messages--
				case err = <-ack.Err():
				case <-ctx.Done():
					return ctx.Err()
				}
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// upgrade replaces the previous release, if there is one.
func (c *catchUp) upgrade(ctx context.Context) error {
	if c.Previous == "" {
		return nil
	}
	for _, s := range c.cluster.Servers {
		s.Command = []string{c.Binary}
		if _, _, err := c.restart(ctx, s, false); err != nil {
			return err
		}
	}
	c.say("all servers are upgraded")
	return awaitVersion(ctx, c.cluster, release{newest: rules.Latest})
}

// restart has a server miss messages. It returns how long the server then takes to become healthy, and how many MiB it receives meanwhile
// besides the state and the new messages.
func (c *catchUp) restart(ctx context.Context, s *testbed.Server, kill bool) (took time.Duration, received int, err error) {
	if kill {
		s.Kill()
	} else if err := s.Stop(); err != nil {
		return 0, 0, err
	}
	if err := errors.Join(c.write(ctx, missedMegabytes*perMegabyte), s.Start()); err != nil {
		return 0, 0, err
	}

	begin, sent := time.Now(), c.sent
	waiting, cancel := context.WithTimeout(ctx, refillPatience)
	trickled := make(chan error)
	go func() {
		var err error
		for err == nil && testbed.Sleep(waiting, tricklePause) {
			err = c.write(ctx, 1)
		}
		trickled <- err
	}()
	err = s.AwaitHealthy(waiting)
	took = time.Since(begin)
	cancel()

	var routez struct {
		Routes []struct {
			InBytes int `json:"in_bytes"`
		}
	}
	if err := errors.Join(err, <-trickled, s.Get(ctx, "/routez", &routez)); err != nil {
		return 0, 0, err
	}
	for _, route := range routez.Routes {
		received += route.InBytes
	}

	state, fresh := sizeOf(s, "checkpoint"), (c.sent-sent)*livedBytes
	c.say("%s holds %d MiB, and received %d MiB; %d were published meanwhile, and its checkpoints take %d",
		s.Name, sizeOf(s, "msgs")>>20, received>>20, fresh>>20, state>>20)
	return took, (received - state - fresh) >> 20, nil
}

// sizeOf adds up the files in those directories of a server that have a name. Files may come and go meanwhile.
func sizeOf(s *testbed.Server, dir string) (size int) {
	_ = filepath.Walk(s.DataDir(), func(path string, info fs.FileInfo, err error) error {
		if err == nil && filepath.Base(filepath.Dir(path)) == dir {
			size += int(info.Size())
		}
		return nil
	})
	return size
}

// compareReplicas has each server lead, and checks that they return the same messages from all over the stream.
func (c *catchUp) compareReplicas(ctx context.Context) error {
	stream, err := c.js.Stream(ctx, livedStream)
	if err != nil {
		return err
	}
	state := stream.CachedInfo().State

	seen := map[uint64]*jetstream.RawStreamMsg{}
	for _, s := range c.cluster.Servers {
		if err := c.lead(ctx, s); err != nil {
			return err
		}
		for seq := state.FirstSeq; seq <= state.LastSeq; seq += 1 + (state.LastSeq-state.FirstSeq)/comparedMessages {
			m, err := stream.GetMsg(ctx, seq, jetstream.WithGetMsgSubject(livedStream+".*")) // the next one that exists
			if err != nil {
				return fmt.Errorf("read message %d from %s: %w", seq, s.Name, err)
			}
			if first := seen[seq]; first != nil && (first.Sequence != m.Sequence || !bytes.Equal(first.Data, m.Data)) {
				return fmt.Errorf("%s has another message at %d than the server before it", s.Name, seq)
			}
			seen[seq] = m
		}
	}
	c.report.Counts["messages equal on all replicas"] += len(seen)
	return nil
}

// lead makes a server the leader of the stream.
func (c *catchUp) lead(ctx context.Context, s *testbed.Server) error {
	admin := testbed.Admin{Conn: c.js.Conn()}
	return retry(ctx, func(ctx context.Context) error {
		if leader, err := admin.Leader(livedStream); err != nil || leader == s.Name {
			return err
		}
		request := map[string]any{"placement": map[string]string{"preferred": s.Name}}
		err := admin.Request(ctx, "STREAM.LEADER.STEPDOWN."+livedStream, request, nil)
		return errors.Join(fmt.Errorf("%s does not lead %s", s.Name, livedStream), err)
	})
}
