package mqttspec

import (
	"bufio"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"weir/sim/weirtest"
	"weir/spec/gate"
	. "weir/transport/mqttwire"
)

// check is one scenario. v311 and v5 list the statements of each standard that it covers. It does not run in a version whose list is empty,
// and "-" stands for a rule that the standard gives without a number.
type check struct {
	name, v311, v5 string
	run            func(s *scene)
}

func checks() []check { return append(malformedChecks(), sessionChecks()...) }

// sessionChecks are those that involve more than the server which reads a packet.
func sessionChecks() []check {
	return slices.Concat(connectChecks, willChecks, publishChecks, retainChecks, subscribeChecks, propertyChecks, sharedChecks)
}

// eachCheck runs the checks in their versions.
func eachCheck(t *testing.T, checks []check, run func(t *testing.T, c check, v Version)) {
	for _, c := range checks {
		if c.v311 != "" {
			t.Run(c.name+"/3.1.1", func(t *testing.T) { run(t, c, V311) })
		}
		if c.v5 != "" {
			t.Run(c.name+"/5", func(t *testing.T) { run(t, c, V5) })
		}
	}
}

func TestOneServer(t *testing.T) { testWeir(t, 1, checks()) }
func TestThreeServers(t *testing.T) {
	gate.Only(t, "simulates a cluster for each check")
	testWeir(t, 3, sessionChecks())
}

func testWeir(t *testing.T, servers int, checks []check) {
	// Each simulation forces garbage collections, in which one thread would spin while it waits for another.
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))

	eachCheck(t, checks, func(t *testing.T, c check, v Version) {
		weirtest.Simulate(t, 1, func(t *testing.T, cluster *weirtest.Cluster) {
			dialed := 0
			c.run(&scene{T: t, version: v, explains: true, open: func() (net.Conn, error) {
				dialed++
				return cluster.MQTTDialer()(cluster.MQTTAddress(dialed % servers))
			}})
		}, weirtest.Servers(servers))
	})
}

var mosquitto = flag.String("mosquitto", "", "the path of a Mosquitto broker to run the checks against")

// mosquittoDeviates lists the checks that Mosquitto 2.0.11 fails.
var mosquittoDeviates = map[string]string{
	"a share has a name and a filter":            "it accepts an empty name",
	"each share gets a message once":             "it sends retained messages to shared subscriptions",
	"shared subscription with no local":          "it accepts the subscription",
	"packets too large for a client are dropped": "it sends a packet of one byte more than the limit",
	"an exchange at QoS 2 outlasts the expiry":   "it drops the message",
	"PUBLISH with a subscription identifier":     "it accepts the packet",
	"wildcard in a response topic":               "it accepts the packet",
	"a packet that only servers send":            "it accepts the packet",
	"flags of PINGREQ":                           "it accepts the packet",
	"DUP at QoS 0":                               "it accepts the packet",
	"second CONNECT":                             "it publishes no will",
	"receive maximum holds messages back":        "it sends more than the maximum",
	"receive maximum holds for what comes again": "it sends more than the maximum",
	"the end of the session ends the delay":      "it holds the will back",
	"silence ends a connection":                  "it closes the connection seconds late",
}

func TestMosquitto(t *testing.T) {
	if *mosquitto == "" {
		t.Skip("needs -mosquitto")
	}
	eachCheck(t, checks(), func(t *testing.T, c check, v Version) {
		if why := mosquittoDeviates[c.name]; why != "" {
			t.Skip(why)
		}
		t.Parallel()
		socket := startMosquitto(t)
		c.run(&scene{T: t, version: v, open: func() (net.Conn, error) { return net.Dial("unix", socket) }})
	})
}

// startMosquitto starts a broker for one test and returns the path of its socket.
func startMosquitto(t *testing.T) string {
	dir, err := os.MkdirTemp("", "mqtt") // the name of a test is too long for the path of a socket
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	socket, file := filepath.Join(dir, "socket"), filepath.Join(dir, "conf")
	if err := os.WriteFile(file, fmt.Appendf(nil, "listener 0 %s\nallow_anonymous true\nuser root\n", socket), 0o600); err != nil {
		t.Fatal(err)
	}
	broker := exec.Command(*mosquitto, "-c", file)
	log, err := broker.StderrPipe()
	if err == nil {
		err = broker.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		broker.Process.Kill()
		broker.Wait()
	})
	for lines := bufio.NewScanner(log); lines.Scan(); {
		if strings.HasSuffix(lines.Text(), " running") {
			go io.Copy(io.Discard, log)
			return socket
		}
	}
	t.Fatal("Mosquitto does not start")
	return ""
}

// scene is a fresh broker and the version in which a check talks to it.
type scene struct {
	*testing.T
	version Version
	open    func() (net.Conn, error)
	// explains demands the reason code before a close where version 5 only recommends it.
	explains bool
}

// Spans of the scene's time, which is virtual for Weir.
const (
	// moment is enough for a broker to do all that it will do without a timer.
	moment = 200 * time.Millisecond
	// patience is how long a packet that must come may take.
	patience = 3 * time.Second
)

// pass lets time go by.
func (s *scene) pass(d time.Duration) { time.Sleep(d) }

func (s *scene) require(holds bool, format string, args ...any) {
	s.Helper()
	if !holds {
		s.Fatalf(format, args...)
	}
}
