package faults

import (
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/prometheus/procfs"

	"weir/spec/soak"
)

// listenVariable makes the test binary stand in for a server: it listens at that address and tells each client its pid.
const listenVariable = "DISRUPT_TEST_LISTEN"

func TestMain(m *testing.M) {
	if address := os.Getenv(listenVariable); address != "" {
		for l := must(net.Listen("tcp", address)); ; {
			conn := must(l.Accept())
			fmt.Fprint(conn, os.Getpid())
			_ = conn.Close()
		}
	}
	m.Run()
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func TestKillAndPauseAProcess(t *testing.T) {
	soak.Only(t, soak.Ports)
	// Other tests take their ports on 127.0.0.1, so this one stays free between the lives of the server.
	l := must(net.Listen("tcp", "127.0.0.77:0"))
	s, options := Server{Name: "n1", Address: l.Addr().String()}, Options{Kill: true, Pause: true}
	if _, err := Prepare(options, []Server{s}); err == nil || !strings.Contains(err.Error(), "not named like a NATS server") {
		t.Fatalf("a foreign program is accepted as a server: %v", err)
	}
	_ = l.Close()
	program := filepath.Join(t.TempDir(), "nats-server")
	must(0, run("cp", must(os.Executable()), program))
	first := exec.Command(program)
	first.Env = []string{listenVariable + "=" + s.Address}
	must(0, first.Start())
	t.Cleanup(func() { _ = syscall.Kill(must(locate(s)).PID, syscall.SIGKILL) })
	must(0, await(func() error { _, err := locate(s); return err }))

	for _, fault := range must(Prepare(options, []Server{s})) {
		p, heal := must(locate(s)), must(fault.Begin(s))
		must(0, await(func() error {
			if got, want := must(p.Stat()).State, map[string]string{"kill": "Z", "pause": "T"}[fault.Name]; got != want {
				return fmt.Errorf("state %s after %s, want %s", got, fault.Name, want)
			}
			return nil
		}))
		must(0, heal())
		conn := must(net.Dial("tcp", s.Address))
		if same := string(must(io.ReadAll(conn))) == fmt.Sprint(p.PID); same != (fault.Name == "pause") {
			t.Errorf("after %s: same process is %v", fault.Name, same)
		}
		_ = conn.Close()
	}
}

func TestPartitionSparesClientsAndOtherPeers(t *testing.T) {
	victim := &process{clientPort: 4222, sockets: procfs.NetTCP{
		{St: tcpListen, LocalPort: 4222}, {LocalPort: 4222, RemPort: 50000}, {LocalPort: 50001, RemPort: 6223},
	}}
	peer := &process{clientPort: 4223, sockets: procfs.NetTCP{
		{St: tcpListen, LocalPort: 6223}, {LocalPort: 6223, RemPort: 50001}, {LocalPort: 6223, RemPort: 50002},
	}}
	want := "tcp dport 6223 tcp flags & (syn|ack) == syn drop; tcp sport 6223 tcp dport 50001 drop; tcp sport 50001 tcp dport 6223 drop;"
	if got := strings.Join(dropRules(victim, []*process{peer}), " "); got != want {
		t.Errorf("got %s\nwant %s", got, want)
	}
}

func TestCommandsForContainers(t *testing.T) {
	engine := filepath.Join(t.TempDir(), "engine")
	must(0, os.WriteFile(engine, []byte(`#!/bin/sh
if [ "$1" = inspect ]; then
	echo '{"a":{"Aliases":["n1"],"IPAMConfig":{"IPv4Address":"10.0.0.2"}},"b":{"Aliases":null,"IPAMConfig":null}}'
else
	echo "$@" >>"$0.log"
fi`), 0o700))
	options := Options{
		Kill: true, Pause: true, Partition: true, Engine: engine, Containers: map[string]string{"n1": "c1"},
		Command: engine + " break $LEADER", HealCommand: engine + " mend $LEADER",
	}
	if _, err := Prepare(options, []Server{{Name: "n2"}}); err == nil {
		t.Error("a server without a container is accepted")
	}
	for _, fault := range must(Prepare(options, []Server{{Name: "n1"}})) {
		must(0, must(fault.Begin(Server{Name: "n1"}))())
	}
	want := "break n1\nmend n1\nkill c1\nstart c1\npause c1\nunpause c1\nnetwork disconnect a c1\nnetwork disconnect b c1\n" +
		"network connect --alias n1 --ip 10.0.0.2 a c1\nnetwork connect b c1\n"
	if got := string(must(os.ReadFile(engine + ".log"))); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func TestPowerCutKeepsWhatIsSynced(t *testing.T) {
	soak.Only(t, soak.Machine)
	const synced, appended = 10_000, 1 << 20
	f := must(os.Create(filepath.Join(t.TempDir(), "log")))
	defer f.Close()
	if !delaysAllocation(f.Name()) {
		t.Skip("needs ext4 or XFS")
	}
	must(f.Write(make([]byte, synced)))
	must(0, f.Sync())
	must(f.WriteAt([]byte{1}, 0))
	must(f.Write(make([]byte, appended)))
	must(0, dropUnwrittenTail(f))
	// The kernel may write the rest at any time, so there is no upper bound.
	if size := must(f.Stat()).Size(); size < synced {
		t.Errorf("%d bytes are left of %d that were synced", size, synced)
	}
}
