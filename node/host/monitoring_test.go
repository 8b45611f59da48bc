package host

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"weir/node/monitor"
	"weir/node/monitor/collector"
	"weir/spec/gate"
)

// heldSource answers only once it is released.
type heldSource struct {
	host            *Host
	asked, released chan struct{}
}

func (s *heldSource) Server() monitor.Server {
	select {
	case s.asked <- struct{}{}:
	default:
	}
	<-s.released
	return monitor.Server{ID: "NTEST"}
}

func (s *heldSource) Snapshot(want monitor.Want) monitor.Snapshot { return s.host.Snapshot(want) }

// TestMonitoringRequestsDoNotHoldTheEngine stalls one answer. The engine must go on, queue a bounded number of further requests, and answer
// them in order.
func TestMonitoringRequestsDoNotHoldTheEngine(t *testing.T) {
	gate.Only(t, "keeps a server busy")

	source := &heldSource{asked: make(chan struct{}, 1), released: make(chan struct{})}
	source.host = newHost(t, t.TempDir(), func(o *Options) { o.Monitor = source })
	conn := sure(net.Dial("tcp", source.host.Addr().String()))
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(patience)); err != nil {
		t.Fatal(err)
	}
	ask := func(i int) { sure(fmt.Fprintf(conn, "PUB $SYS.REQ.ACCOUNT.PING.CONNZ in.%d 0\r\n\r\n", i)) }
	lines := bufio.NewReader(conn)
	expect := func(i int, want string) {
		t.Helper()
		line := ""
		for !strings.HasPrefix(line, "MSG ") {
			line = sure(lines.ReadString('\n'))
		}
		if body := sure(lines.ReadString('\n')); !strings.HasPrefix(line, fmt.Sprintf("MSG in.%d ", i)) || !strings.Contains(body, want) {
			t.Fatalf("got %s%s, want answer %d with %s", line, body, i, want)
		}
	}
	sure(fmt.Fprint(conn, "CONNECT {\"verbose\":false,\"name\":\"curious\"}\r\nSUB in.* 1\r\n"))
	ask(0)
	<-source.asked
	for i := 1; i <= QueriesMax+1; i++ {
		ask(i)
	}
	expect(QueriesMax+1, `"error":{"code":429`)
	close(source.released)
	for i := range QueriesMax + 1 {
		expect(i, `"name":"curious"`)
	}
	if err := source.host.Shutdown(); err != nil {
		t.Error(err)
	}
}

func TestWaitingMonitoringRequestsAreBoundedInBytes(t *testing.T) {
	h := &Host{queries: queries{"A": {}, "B": {}}} // as if their goroutines were busy
	for i, step := range []struct {
		account string
		bytes   int
		taken   bool
	}{{"A", queryBytesMax - 1, true}, {"A", 2, false}, {"A", 1, true}, {"B", queryBytesMax + 1, true}, {"B", 1, false}} {
		q := collector.Query{Question: monitor.Question{Body: make([]byte, step.bytes)}, ReplyAccount: step.account}
		if h.takeQuery(q) != step.taken {
			t.Errorf("request %d: taken is not %t", i, step.taken)
		}
	}
}

// TestMonitoringDoesNotRecoverFromAPanicOfTheEngine runs itself in a second process, where the step before a snapshot panics.
func TestMonitoringDoesNotRecoverFromAPanicOfTheEngine(t *testing.T) {
	if testing.Short() {
		t.Skip("starts a process")
	}

	const variable = "WEIR_TEST_PANICKING_STEP"
	if os.Getenv(variable) != "" {
		source := &heldSource{host: &Host{}, released: make(chan struct{})} // it has no node to step
		source.host.resident.host = source.host
		close(source.released)
		monitor.Ask(monitor.Question{What: "VARZ"}, source)
		return
	}
	child := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
	child.Env = append(os.Environ(), variable+"=1")
	if out, err := child.CombinedOutput(); err == nil || !strings.Contains(string(out), "StepAll") {
		t.Errorf("the process ends with %v:\n%s", err, out)
	}
}
