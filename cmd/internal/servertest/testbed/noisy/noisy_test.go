//go:build unix

package noisy

import (
	"bufio"
	"context"
	"io"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"weir/spec/soak"
)

// asAttack makes the test binary behave as hostile clients.
const asAttack = "WEIR_TEST_AS_ATTACK"

func TestMain(m *testing.M) {
	if os.Getenv(asAttack) != "" {
		if err := Run(context.Background(), os.Args[1:], os.Stdin, os.Stdout); err != nil {
			panic(err)
		}
		return
	}
	os.Exit(m.Run())
}

// TestAProcessAttacksUntilItIsClosed has a listener that answers pings be attacked, and asks what went on.
func TestAProcessAttacksUntilItIsClosed(t *testing.T) {
	soak.Only(t, soak.Timing)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	pinged := make(chan struct{}, 1000)
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go answer(conn, pinged)
		}
	}()
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), asAttack+"=1")
	p, err := Start(cmd, 1, []string{listener.Addr().String()})
	if err != nil {
		t.Fatal(err)
	}
	begin := time.Now()
	for range attackerCount + 1 { // one of the clients has had an answer
		<-pinged
	}
	p.Ask(begin.Add(-time.Minute))
	record, err := p.Close()
	if err != nil {
		t.Fatal(err)
	}
	if len(record.Totals) == 0 || len(record.During) == 0 || !strings.Contains(record.String(), "create a stream and a consumer") {
		t.Errorf("the record is %+v", record)
	}
}

// answer answers every ping on a connection.
func answer(conn net.Conn, pinged chan struct{}) {
	defer conn.Close()
	in := bufio.NewReader(conn)
	for {
		line, err := in.ReadString('\n')
		if err != nil {
			return
		}
		if line != "PING\r\n" {
			continue
		}
		if _, err := io.WriteString(conn, "PONG\r\n"); err != nil {
			return
		}
		pinged <- struct{}{}
	}
}
