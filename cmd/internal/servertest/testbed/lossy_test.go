//go:build unix

package testbed

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
)

func TestOnlyTheChosenMessageAndWhatFollowsAreLost(t *testing.T) {
	op := func(line, body string) string { return fmt.Sprintf("%s %d\r\n%s\r\n", line, len(body), body) }
	const reply, stored = "$JS.ACK.JOBS.worker.1.7.3.1000.0", `{"stream":"ORDERS","seq":5}`
	ack, pubAck := op("PUB "+reply, "+ACK"), op("MSG _INBOX.a 1", stored)
	others := "PING\r\n\r\nPUB a -1\r\n" + strings.Repeat("x", 2*chunkMax) + "\r\n" +
		op("PUB "+reply, "+WPI") + op("MSG orders 1 "+reply, stored) + op("MSG _INBOX.a 1", `{"error":{},"stream":"ORDERS","seq":0}`) +
		op("PUB a", ack+pubAck) + op("PUB a", strings.Repeat(ack+pubAck, 500))

	for _, c := range []struct {
		name               string
		kind               Message
		skip               int
		passes, lost, want string
	}{
		{name: "PubAck", kind: PubAck, passes: others + ack, lost: pubAck + "PING\r\n", want: "PubAck of ORDERS 5"},
		{name: "third ack", kind: Ack, skip: 2, passes: ack + others + pubAck + ack, lost: ack + ack, want: "ack of JOBS 7"},
		{name: "empty ack", kind: Ack, lost: op("pub "+reply+" _INBOX.a", ""), want: "ack of JOBS 7"},
		{name: "ack with a header", kind: Ack, lost: op("HPUB "+reply+" 12", "NATS/1.0\r\n\r\n+ACK"), want: "ack of JOBS 7"},
		{name: "no such message", kind: Ack, passes: others},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := &LossyProxies{waiting: map[Message]*loss{}}
			read := func(text string) string {
				got, err := io.ReadAll(l.filter(iotest.OneByteReader(strings.NewReader(text)), "n1"))
				if err != nil {
					t.Error(err)
				}
				return string(got)
			}
			ctx, heal := context.WithCancel(t.Context())
			go func() {
				defer heal()
				synctest.Wait()
				if got := read(c.passes + c.lost); got != c.passes {
					t.Errorf("%s: %d bytes arrive, want the first %d", c.name, len(got), len(c.passes))
				}
			}()

			got, ok := l.Lose(ctx, c.kind, c.skip)
			if ok != (c.want != "") || !strings.Contains(got, c.want) {
				t.Errorf("%s: Lose returns %q, %v; want %q", c.name, got, ok, c.want)
			}
			<-ctx.Done()
			if got := read(ack + pubAck); got != ack+pubAck {
				t.Errorf("%s: after Lose has returned, only %q arrives", c.name, got)
			}
		})
	}
}
