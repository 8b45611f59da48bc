package connect

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/nats-io/nats.go"
)

const (
	// probeAfter is how long a request of the system account may take before its user is doubted.
	probeAfter = time.Second
	// probeSubject has responders only in the system account.
	probeSubject = "$SYS.REQ.SERVER.PING.IDZ"
)

// SystemRequest sends a JetStream request that only the system account may make, such as "META.PLACEMENT". A server drops that of any
// other user in silence. So if the first request of a connection is slow and its user is in another account, a line on hints says so.
// The request goes on waiting, because that account may import the API of the system account.
func (c *Conn) SystemRequest(ctx context.Context, request string, body []byte, hints io.Writer) (*nats.Msg, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	// Whoever passes a prefix knows that the API is elsewhere.
	if c.Prefix == "" && !c.askedSystem.Swap(true) {
		probed := make(chan struct{})
		probe := time.AfterFunc(probeAfter, func() {
			defer close(probed)
			if _, err := c.RequestWithContext(ctx, probeSubject, nil); errors.Is(err, nats.ErrNoResponders) {
				fmt.Fprintln(hints, "Still waiting, but the user is not in the system account. Unless its account imports this API, "+
					"interrupt the command and pass a user of the system account, as in --context sys.")
			}
		})

		// The caller may use hints as soon as this function returns.
		defer func() {
			cancel()
			if !probe.Stop() {
				<-probed
			}
		}()
	}
	return c.RequestWithContext(ctx, c.API(request), body)
}
