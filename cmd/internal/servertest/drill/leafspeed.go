//go:build unix

package drill

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/nats-io/nats.go"

	"weir/cmd/internal/servertest/testbed"
	"weir/transport/tcp"
)

const (
	// speedRound is how long one workload runs on one pair in one round.
	speedRound = 300 * time.Millisecond
	// batchBytes is about how much the publisher writes at once, batchesInFlight how many batches it may be ahead of the subscriber.
	batchBytes      = 64 << 10
	batchesInFlight = 32
)

// workload is one row of LeafSpeed. run returns operations per second.
type workload struct {
	name string
	run  func(ctx context.Context, hub, spoke *testbed.Server) (float64, error)
}

var workloads = []workload{
	{"128 B, spoke to hub", func(ctx context.Context, hub, spoke *testbed.Server) (float64, error) {
		return oneWay(ctx, spoke, hub, 128)
	}},
	{"128 B, hub to spoke", func(ctx context.Context, hub, spoke *testbed.Server) (float64, error) {
		return oneWay(ctx, hub, spoke, 128)
	}},
	{"4 KiB, spoke to hub", func(ctx context.Context, hub, spoke *testbed.Server) (float64, error) {
		return oneWay(ctx, spoke, hub, 4096)
	}},
	{"request and reply", roundTrips},
}

// LeafSpeed measures core NATS traffic across a leaf link, alternating between a pair of Weir servers and a pair of reference servers. It
// writes the medians of o.Rounds rounds to o.Out, and reports each workload in which Weir is slower as late.
func LeafSpeed(ctx context.Context, o LeafOptions) (*Report, error) {
	if o.Reference == "" || o.Rounds < 1 {
		return nil, errors.New("the comparison needs the reference server and at least one round")
	}
	return withDir(o.Options, func(dir string, report *Report) error {
		table := tabwriter.NewWriter(o.Out, 0, 0, 3, ' ', 0)
		_, _ = fmt.Fprintln(table, "compression\tworkload\tweir, 1/s\treference, 1/s\tratio")
		for _, mode := range []string{"s2_auto", "off"} {
			rates, err := o.measure(ctx, dir, mode)
			if err != nil {
				return err
			}
			for i, r := range rates {
				_, _ = fmt.Fprintf(table, "%s\t%s\t%.0f\t%.0f\t%.2f\n", mode, workloads[i].name, r[0], r[1], r[0]/r[1])
				if r[0] < r[1] {
					report.Late = append(report.Late, fmt.Sprintf("%s, compression %s: slower than the reference pair", workloads[i].name, mode))
				}
			}
		}
		return table.Flush()
	})
}

// measure returns the median rates of Weir and of the reference server for each workload.
func (o *LeafOptions) measure(ctx context.Context, dir, compression string) (medians [][2]float64, err error) {
	all := o.pairs()
	pairs := [2]*pair{all[0], all[len(all)-1]}
	for _, p := range pairs {
		p.direct, p.linkOptions = true, "compression: "+strconv.Quote(compression)
		defer p.stop()
		if err := p.start(ctx, dir, 1); err != nil {
			return nil, err
		}
	}
	for _, w := range workloads {
		var rates [2][]float64
		for n := range 2 * o.Rounds {
			p := pairs[n%2]
			rate, err := w.run(ctx, p.hub.cluster.Servers[0], p.spoke.cluster.Servers[0])
			if err != nil {
				return nil, fmt.Errorf("%s, %s: %w", p.name, w.name, err)
			}
			rates[n%2] = append(rates[n%2], rate)
		}
		slices.Sort(rates[0])
		slices.Sort(rates[1])
		medians = append(medians, [2]float64{rates[0][o.Rounds/2], rates[1][o.Rounds/2]})
	}
	return medians, nil
}

// withEcho runs a service at one server and calls use with a function that requests it from the other. The service is reachable by then,
// and so is every subscription that was made at its server before.
func withEcho(ctx context.Context, from, to *testbed.Server, use func(request func() error) error) error {
	service, err := nats.Connect(to.URL())
	if err != nil {
		return err
	}
	defer service.Close()
	name := nats.NewInbox()
	if _, err := service.Subscribe(name, func(m *nats.Msg) { _ = m.Respond(m.Data) }); err != nil {
		return err
	}
	requester, err := nats.Connect(from.URL())
	if err != nil {
		return err
	}
	defer requester.Close()
	request := func() error {
		_, err := requester.Request(name, make([]byte, 128), requestMax)
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, readyMax)
	defer cancel()
	if err := testbed.Retry(ctx, func(context.Context) error { return request() }); err != nil {
		return err
	}
	return use(request)
}

func roundTrips(ctx context.Context, hub, spoke *testbed.Server) (rate float64, err error) {
	err = withEcho(ctx, spoke, hub, func(request func() error) (err error) {
		begin, n := time.Now(), 0
		for ; err == nil && time.Since(begin) < speedRound; n++ {
			err = request()
		}
		rate = float64(n) / time.Since(begin).Seconds()
		return err
	})
	return rate, err
}

// rawClient connects without a client library, which would use more CPU time than the servers, and waits until ops are processed.
func rawClient(s *testbed.Server, ops string) (net.Conn, error) {
	sock, err := net.Dial("tcp", s.Client)
	if err != nil {
		return nil, err
	}
	_, err = io.WriteString(sock, "CONNECT {\"verbose\":false}\r\n"+ops+"PING\r\n")
	if err = errors.Join(err, sock.SetDeadline(time.Now().Add(readyMax))); err == nil {
		_, err = tcp.ReadThrough(sock, "PONG\r\n", batchBytes)
	}
	if err != nil {
		return nil, errors.Join(err, sock.Close())
	}
	return sock, nil
}

// oneWay measures the messages per second that a subscriber receives. A lost message makes it fail.
func oneWay(ctx context.Context, from, to *testbed.Server, size int) (rate float64, err error) {
	name := fmt.Sprintf("speed.%08x", rand.Uint32())
	subscriber, err := rawClient(to, "SUB "+name+" 1\r\n")
	if err != nil {
		return 0, err
	}
	defer func() { _ = subscriber.Close() }()
	publisher, err := rawClient(from, "")
	if err != nil {
		return 0, err
	}
	defer func() { _ = publisher.Close() }()
	if err := withEcho(ctx, from, to, func(func() error) error { return nil }); err != nil {
		return 0, err
	}
	perBatch := batchBytes / size
	batch := bytes.Repeat(fmt.Appendf(nil, "PUB %s %d\r\n%s\r\n", name, size, strings.Repeat("x", size)), perBatch)
	begin, inFlight := time.Now(), make(chan error, batchesInFlight)
	go func() {
		defer close(inFlight)
		for time.Since(begin) < speedRound {
			_, err := publisher.Write(batch)
			inFlight <- err
		}
	}()
	delivered, received := make([]byte, len(batch)+perBatch*len(" 1")), 0 // MSG is PUB plus the sid
	for written := range inFlight {
		if err = cmp.Or(err, written); err == nil {
			_, err = io.ReadFull(subscriber, delivered)
			received += perBatch
		}
	}
	return float64(received) / time.Since(begin).Seconds(), err
}
