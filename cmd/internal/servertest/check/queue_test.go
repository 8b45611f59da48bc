package check

import (
	"bytes"
	"io"
	"net"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"weir/sim/weirtest"
	"weir/spec/gate"
)

// forger makes a correct server look broken. It replaces text in the traffic of its connections by other text of the same length.
type forger struct {
	nats.CustomDialer
	pattern     *regexp.Regexp
	replacement string
}

func (f forger) option(o *nats.Options) error {
	f.CustomDialer = o.CustomDialer
	o.CustomDialer = f
	return nil
}

func (f forger) Dial(network, address string) (net.Conn, error) {
	conn, err := f.CustomDialer.Dial(network, address)
	return forgedConn{conn, f}, err
}

func (f forger) forge(data []byte) []byte {
	copy(data, f.pattern.ReplaceAll(data, []byte(f.replacement)))
	return data
}

type forgedConn struct {
	net.Conn
	forger
}

func (c forgedConn) Write(data []byte) (int, error) { return c.Conn.Write(c.forge(bytes.Clone(data))) }

func (c forgedConn) Read(data []byte) (int, error) {
	n, err := c.Conn.Read(data)
	c.forge(data[:n])
	return n, err
}

func TestBrokenWorkQueuesAreFound(t *testing.T) {
	gate.Only(t, "runs five checks")

	for _, test := range []struct {
		pattern, replacement, want string
	}{
		{pattern: `"ack_wait":2000000000`, replacement: `"ack_wait":1000000000`, want: "early redelivery"},
		{pattern: `"workqueue"`, replacement: `"limits"   `, want: "finished job kept"},
		{pattern: `\.workers\.2\.`, replacement: `.workers.1.`, want: "delivery not counted"},
		{pattern: `("ack_floor":{"consumer_seq":\d+,"stream_seq":)\d{3}`, replacement: `$1  0`, want: "ack floor went back"},
		{pattern: `("num_ack_pending":)\d,"num_redelivered"`, replacement: `${1}9999,"other_number"`, want: "consumer-max-ack-pending"},
	} {
		t.Run(test.want, func(t *testing.T) {
			f := forger{pattern: regexp.MustCompile(test.pattern), replacement: test.replacement}
			weirtest.Simulate(t, 1, func(t *testing.T, c *weirtest.Cluster) {
				report := must(Run(t.Context(), Options{
					Servers: []string{c.URL()}, Connection: func() []nats.Option { return append(c.Options(), f.option) },
					Duration: 6 * time.Second, Out: io.Discard, Load: Load{Workloads: []string{queueWorkload}, Clients: 6, Keys: 2, Rate: 100},
				}))
				if !strings.Contains(report.summary(), test.want+" (") {
					t.Error(report)
				}
				checkSavedCopy(t, report)
			})
		})
	}
}
