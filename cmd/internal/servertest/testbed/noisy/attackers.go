//go:build unix

// Package noisy measures what hostile clients cost the clients of another account (Compare).
//
// The hostile clients draw their operations from package hostile. They run in a process of their own at a lower priority,
// because a real attacker does not share processors with the servers. Start launches that process, which calls Run.
package noisy

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"weir/cmd/internal/servertest/testbed"
	"weir/spec/hostile"
)

// User is the name of the hostile clients, and their password.
const User = "noisy"

// The number of concurrent hostile clients, and how long one waits for answers, refuses to read, or holds an unauthenticated connection
// open.
const (
	attackerCount = 12
	attackerWait  = 10 * time.Second
	deafFor       = 2 * time.Second
	dialMax       = 2 * time.Second
	recentMax     = 64 // operations that each remembers
)

// attackerLimits are those of the servers.
var attackerLimits = hostile.Limits{ListMax: 20_000, PayloadBytes: 1 << 20, LineBytes: 4096}

// Run attacks servers with hostile clients until questions ends, then writes a Record. args are a seed and the server addresses. Each
// question is a line with a time in Unix nanoseconds; the record names the operations in progress since the last one.
func Run(ctx context.Context, args []string, questions io.Reader, record io.Writer) error {
	if len(args) < 2 {
		return errors.New("noisy: a seed and addresses are missing")
	}
	seed, err := strconv.ParseUint(args[0], 10, 64)
	if err != nil {
		return fmt.Errorf("noisy: the seed: %w", err)
	}
	a := newAttackers(args[1:], seed)
	a.start(ctx)
	var during []string
	lines := bufio.NewScanner(questions)
	for err == nil && lines.Scan() {
		var since int64
		since, err = strconv.ParseInt(lines.Text(), 10, 64)
		during = a.during(time.Unix(0, since))
	}
	a.close()
	return errors.Join(err, lines.Err(), json.NewEncoder(record).Encode(Record{Totals: a.totals, During: during}))
}

// attackers are hostile clients at work.
type attackers struct {
	servers []string
	seed    uint64
	stop    context.CancelFunc
	work    sync.WaitGroup
	mu      sync.Mutex
	recent  [][]act
	totals  map[string]*Total
}

// act is an operation of one client; end is zero while it is running.
type act struct {
	name       string
	begin, end time.Time
}

func newAttackers(servers []string, seed uint64) *attackers {
	return &attackers{servers: servers, seed: seed, recent: make([][]act, attackerCount), totals: map[string]*Total{}}
}

func (a *attackers) start(ctx context.Context) {
	ctx, a.stop = context.WithCancel(ctx)
	for i := range attackerCount {
		random := rand.New(rand.NewPCG(a.seed, uint64(i)))
		one := &attacker{all: a, number: i, generator: hostile.New(random, attackerLimits), ctx: ctx}
		a.work.Go(one.attack)
	}
}

// close ends all clients.
func (a *attackers) close() {
	a.stop()
	a.work.Wait()
}

// during names the operations that were under way at any time since then, the oldest of each client first.
func (a *attackers) during(since time.Time) []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	seen := map[string]bool{}
	for _, acts := range a.recent {
		for _, one := range acts {
			if one.end.IsZero() || one.end.After(since) {
				seen[one.name] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(seen))
}

// begin notes that a client begins an operation, end that it is over.
func (a *attackers) begin(client int, name string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	acts := append(a.recent[client], act{name: name, begin: time.Now()})
	a.recent[client] = acts[max(0, len(acts)-recentMax):]
}

func (a *attackers) end(client int, answered bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	last := &a.recent[client][len(a.recent[client])-1]
	last.end = time.Now()
	t := a.totals[last.name]
	if t == nil {
		t = &Total{}
		a.totals[last.name] = t
	}
	t.Count++
	if answered {
		t.Slowest = max(t.Slowest, last.end.Sub(last.begin))
	}
}

// attacker is one hostile client.
type attacker struct {
	all       *attackers
	number    int
	generator *hostile.Generator
	ctx       context.Context
	conn      net.Conn
	pongs     chan struct{} // one for each pong; closed when the connection has ended
}

// dial opens a connection. It is closed when the run ends.
func (a *attacker) dial() (net.Conn, error) {
	dialer := net.Dialer{Timeout: dialMax}
	return dialer.DialContext(a.ctx, "tcp", a.all.servers[a.number%len(a.all.servers)])
}

// login makes a connection with credentials, and reads from it.
func (a *attacker) login() error {
	conn, err := a.dial()
	if err != nil {
		return err
	}
	a.conn, a.pongs = conn, make(chan struct{}, 1)
	go listen(conn, a.pongs)
	return a.write(fmt.Appendf(nil, "CONNECT {\"user\":%q,\"pass\":%q,\"verbose\":false,\"headers\":true,\"no_responders\":true}\r\nSUB %s 1\r\n", User, User, hostile.Inbox))
}

// listen reads until the connection ends and looks for lines that say pong.
func listen(conn net.Conn, pongs chan struct{}) {
	defer close(pongs)
	in := bufio.NewReaderSize(conn, 64<<10)
	for {
		line, err := in.ReadSlice('\n')
		if bytes.Equal(line, []byte("PONG\r\n")) {
			select {
			case pongs <- struct{}{}:
			default:
			}
		}
		if err != nil && err != bufio.ErrBufferFull {
			return
		}
	}
}

func (a *attacker) write(b []byte) error {
	if err := a.conn.SetWriteDeadline(time.Now().Add(attackerWait)); err != nil {
		return err
	}
	_, err := a.conn.Write(b)
	return err
}

func (a *attacker) hangUp() {
	if a.conn != nil {
		_ = a.conn.Close() // it may have been closed by the server
		a.conn = nil
	}
}

// attack does one thing after the other until the run ends.
func (a *attacker) attack() {
	defer a.hangUp()
	for a.ctx.Err() == nil {
		if a.conn == nil && a.login() != nil {
			a.hangUp()
			testbed.Sleep(a.ctx, testbed.RetryEvery)
			continue
		}
		o := a.generator.Next()
		a.all.begin(a.number, o.Name)
		answered := false
		switch {
		case o.Stranger:
			a.visit(&o)
		case o.Deaf:
			a.ignore(&o)
		default:
			answered = a.carryOut(&o)
		}
		a.all.end(a.number, answered)
	}
}

// carryOut sends an operation and a ping, and waits for the pong. It reports whether there was one.
func (a *attacker) carryOut(o *hostile.Operation) bool {
	err := a.write(o.Bytes)
	if err == nil {
		err = a.write([]byte("PING\r\n"))
	}
	if err == nil {
		select {
		case _, open := <-a.pongs:
			if open {
				return true
			}
		case <-time.After(attackerWait):
		case <-a.ctx.Done():
		}
	}
	a.hangUp()
	return false
}

// visit sends the operation on a connection without credentials and holds it open.
func (a *attacker) visit(o *hostile.Operation) {
	conn, err := a.dial()
	if err != nil {
		return
	}
	defer func() { _ = conn.Close() }()
	_, _ = conn.Write(o.Bytes) // the server may have closed it already
	if o.Deaf {
		testbed.Sleep(a.ctx, deafFor)
	}
}

// ignore sends the operation on a connection that is not read from.
func (a *attacker) ignore(o *hostile.Operation) {
	conn, err := a.dial()
	if err != nil {
		return
	}
	defer func() { _ = conn.Close() }()
	login := fmt.Sprintf("CONNECT {\"user\":%q,\"pass\":%q,\"verbose\":false,\"headers\":true}\r\nSUB > 1\r\n", User, User)
	if conn.SetWriteDeadline(time.Now().Add(deafFor)) != nil {
		return
	}
	_, _ = conn.Write(append([]byte(login), o.Bytes...)) // the server may not take all of it
	testbed.Sleep(a.ctx, deafFor)
}
