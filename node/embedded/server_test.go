package embedded

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/spec/gate"
	"weir/spec/soak"
)

// start starts a server, which is temporary unless it is given a directory or a command line.
func start(t *testing.T, o Options) *Server {
	t.Helper()
	if o.StoreDir == "" && o.ConfigFile == "" && len(o.Flags) == 0 && !strings.Contains(o.Config, "store_dir") {
		o.Temporary = true
	}
	s, err := Start(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Shutdown(); err != nil {
			t.Error(err)
		}
	})
	return s
}

func inProcess(s *Server, options ...nats.Option) (*nats.Conn, error) {
	return nats.Connect("", append(options, nats.InProcessServer(s), nats.Timeout(patience), nats.NoReconnect())...)
}

// publishOne adds a message to the stream S, which it creates if need be, and returns its sequence.
func publishOne(nc *nats.Conn, text string) uint64 {
	js := must(jetstream.New(nc, jetstream.WithDefaultTimeout(patience)))
	must(js.CreateStream(context.Background(), jetstream.StreamConfig{Name: "S"}))
	return must(js.Publish(context.Background(), "S", []byte(text))).Sequence
}

// aloneVariable names the test for which this process was started.
const aloneVariable = "WEIR_TEST_ALONE"

// alone returns a command that runs the test in a process of its own, or nil in that process.
func alone(t *testing.T) *exec.Cmd {
	if testing.Short() {
		t.Skip("starts a process")
	}
	if os.Getenv(aloneVariable) == t.Name() {
		return nil
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), aloneVariable+"="+t.Name())
	return cmd
}

// useTempDir gives the test a new directory as that of the system for temporary files, and returns it.
func useTempDir(t *testing.T) string {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	t.Setenv("TMP", dir) // for Windows
	return dir
}

const onWindows = runtime.GOOS == "windows"

func TestTemporaryServersAreSeparateAndLeaveNoFiles(t *testing.T) {
	temporary := useTempDir(t)
	servers := []*Server{start(t, Options{Temporary: true}), start(t, Options{Temporary: true})}
	for _, s := range servers {
		if !strings.HasPrefix(s.ClientURL(), "nats://127.0.0.1:") || s.MonitorURL() != "" {
			t.Errorf("the server is at %q and %q", s.ClientURL(), s.MonitorURL())
		}
		nc := must(nats.Connect(s.ClientURL(), nats.Timeout(patience)))
		defer nc.Close()
		if seq := publishOne(nc, "hello"); seq != 1 {
			t.Errorf("the first message has sequence %d", seq)
		}
	}
	if err := errors.Join(servers[0].Shutdown(), servers[1].Shutdown()); err != nil {
		t.Fatal(err)
	}
	if left := must(os.ReadDir(temporary)); len(left) > 0 {
		t.Errorf("the servers have left %v", left)
	}
}

func TestKilledProgramFindsItsMessages(t *testing.T) {
	const messages = 20
	cmd := alone(t)
	if cmd == nil {
		nc := must(inProcess(start(t, Options{DontListen: true, StoreDir: os.Getenv("STORE")})))
		for i := 1; ; i++ {
			fmt.Println(publishOne(nc, fmt.Sprint("message ", i)))
		}
	}
	dir := t.TempDir()
	cmd.Env = append(cmd.Env, "STORE="+dir)
	lines := bufio.NewScanner(must(cmd.StdoutPipe()))
	must(0, cmd.Start())
	acknowledged := 0
	for lines.Scan() {
		acknowledged++
		if acknowledged == messages {
			must(0, cmd.Process.Kill())
		}
	}
	_ = cmd.Wait() // the status says more
	killed := cmd.ProcessState.Sys().(syscall.WaitStatus).Signal() == syscall.SIGKILL
	if onWindows { // it has no signals, and Kill sets this code
		killed = acknowledged >= messages && cmd.ProcessState.ExitCode() == 1
	}
	if !killed {
		t.Fatalf("the program has ended by itself: %v", cmd.ProcessState)
	}
	s := start(t, Options{DontListen: true, StoreDir: dir})
	nc := must(inProcess(s))
	defer nc.Close()
	stream := must(must(jetstream.New(nc, jetstream.WithDefaultTimeout(patience))).Stream(t.Context(), "S"))
	for i := 1; i <= acknowledged; i++ {
		if m, err := stream.GetMsg(t.Context(), uint64(i)); err != nil || string(m.Data) != fmt.Sprint("message ", i) {
			t.Fatalf("message %d of %d: %v, %v", i, acknowledged, m, err)
		}
	}
	if s.ClientURL() != "" {
		t.Errorf("the server listens at %s", s.ClientURL())
	}
}

// TestStartsAndStopsLeaveNothing also fails starts, after the data directory and some ports were opened. It counts in a process of its own.
func TestStartsAndStopsLeaveNothing(t *testing.T) {
	gate.Only(t, "starts many servers")
	if onWindows {
		t.Skip("counts the open files in /dev/fd")
	}

	if cmd := alone(t); cmd != nil {
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return
	}
	dir := t.TempDir()
	descriptors := func() int { return len(must(os.ReadDir("/dev/fd"))) }
	// Finalizers would close forgotten files.
	debug.SetGCPercent(-1)
	settings := func() string {
		return fmt.Sprint(runtime.GOMAXPROCS(0), debug.SetGCPercent(-1), debug.SetMemoryLimit(-1), slog.Default())
	}
	descriptors() // the runtime opens those of its poller
	goroutinesBefore, descriptorsBefore, settingsBefore := runtime.NumGoroutine(), descriptors(), settings()
	const ports = `http: "127.0.0.1:-1", prof_port: -1` + allPorts
	cases := []Options{
		{DontListen: true},
		{},
		{Config: ports + `jetstream { unsafe_ack_before_sync: "1s" }`},
		{Config: `server_name: a, cluster { name: C, listen: "127.0.0.1:-1" }`},
	}
	// A new server would found no cluster alone, so that of the last case begins without one.
	grown := must(Start(t.Context(), Options{StoreDir: filepath.Join(dir, fmt.Sprint(len(cases)-1))}))
	publishOne(must(inProcess(grown)), "hello")
	must(0, grown.Shutdown())
	for i := range int(soak.Cases(20, 100)) {
		o := cases[i%len(cases)]
		o.StoreDir = filepath.Join(dir, fmt.Sprint(i%len(cases)))
		s := must(Start(t.Context(), o))
		// The server has to close the connection.
		publishOne(must(inProcess(s)), "hello")
		if i%10 == 2 {
			if _, err := Start(t.Context(), Options{StoreDir: o.StoreDir, Config: ports}); err == nil {
				t.Fatal("a second server starts on the same directory")
			}
			if _, err := Start(t.Context(), Options{Temporary: true, Config: ports + `pid_file: "/nonexistent/pid"`}); err == nil {
				t.Fatal("a server starts without its pid file")
			}
			s.LameDuck()
		}
		must(0, s.Shutdown())
		if i%10 == 9 {
			if n := descriptors(); n != descriptorsBefore {
				t.Fatalf("after %d starts, %d descriptors are open, and %d were before: %v", i+1, n, descriptorsBefore, openFiles())
			}
			runtime.GC()
		}
	}
	if after := settings(); after != settingsBefore {
		t.Errorf("the settings of the process were %s, and are %s", settingsBefore, after)
	}
	// Goroutines end a moment after they have reported their end.
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for runtime.NumGoroutine() > goroutinesBefore {
		if ctx.Err() != nil {
			debug.SetTraceback("all")
			panic("goroutines are left")
		}
		runtime.Gosched()
	}
}

// openFiles names what the descriptors of the process lead to, where the system tells.
func openFiles() (names []string) {
	for _, descriptor := range must(os.ReadDir("/dev/fd")) {
		if name, err := os.Readlink("/dev/fd/" + descriptor.Name()); err == nil {
			names = append(names, name)
		}
	}
	return names
}

func TestInProcessClientsAuthenticateWithoutTLS(t *testing.T) {
	s := start(t, Options{Config: "authorization { user: u, password: p }\nproxy_protocol: true\ntls { " + newAuthority(t).issue("server").options + " }"})
	if _, err := inProcess(s); !errors.Is(err, nats.ErrAuthorization) {
		t.Errorf("without a password: %v", err)
	}
	nc := must(inProcess(s, nats.UserInfo("u", "p")))
	defer nc.Close()
	if seq := publishOne(nc, strings.Repeat("large", 100<<10)); seq != 1 || !strings.HasPrefix(s.ClientURL(), "tls://") {
		t.Errorf("sequence %d on the server at %s", seq, s.ClientURL())
	}
}

func TestLameDuckEndsTheServer(t *testing.T) {
	file := filepath.Join(t.TempDir(), "a.conf")
	writeFile(t, file, "server_name: a")
	s := start(t, Options{ConfigFile: file, DontListen: true})
	s.LameDuck()
	if err := s.Wait(); err != nil {
		t.Error(err)
	}
	if _, err := s.InProcessConn(); err == nil {
		t.Error("a client connects after the end")
	}
	if s.Reload() == nil {
		t.Error("a reload succeeds after the end")
	}
}

func TestOptionsOverrideFlagsAndFileAlsoAfterAReload(t *testing.T) {
	file := filepath.Join(t.TempDir(), "a.conf")
	const text = "server_name: file, http_base_path: /base\n"
	writeFile(t, file, text)
	log := newLogLines()
	s := start(t, Options{
		ConfigFile: file, Flags: strings.Fields("-n flag -m -1"), ServerName: "field", Host: "127.0.0.1", Port: -1, Logger: slog.New(log),
	})
	writeFile(t, file, text+"max_payload: 777")
	must(0, s.Reload())
	nc := must(inProcess(s))
	defer nc.Close()
	if nc.ConnectedServerName() != "field" || nc.MaxPayload() != 777 {
		t.Errorf("the server %s takes %d bytes", nc.ConnectedServerName(), nc.MaxPayload())
	}
	log.await(t, "Reloaded server configuration", 1)
	if n, _ := log.count("Reloaded server configuration"); n != 1 {
		t.Errorf("%d reloads are logged", n)
	}
	response := must(http.Get(s.MonitorURL() + "/healthz"))
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		t.Errorf("%s: %s", s.MonitorURL(), response.Status)
	}
}

func TestWrongOptionsAreErrors(t *testing.T) {
	t.Chdir(t.TempDir())
	writeFile(t, "loop.conf", "include loop.conf")
	must(0, os.MkdirAll("old/jetstream/$G/streams/S", 0o700))
	notDirectory := syscall.ENOTDIR.Error() // each system has its own words
	for want, o := range map[string]Options{
		`Options.Config:1:0: unknown field "prot"`: {Config: "prot: 1"},
		"Options.Config:1:12: ":                    {Config: "jetstream { key: 123456789012345678901234567890 }"},
		"includes itself":                          {Config: "include loop.conf"},
		"use one of them":                          {Config: "port: -1", ConfigFile: "loop.conf"},
		"Options.Flags: ":                          {Flags: []string{"-x"}},
		"absent.conf":                              {ConfigFile: "absent.conf"},
		"port":                                     {Port: 70000},
		notDirectory:                               {StoreDir: "loop.conf"},
		"weir import":                              {StoreDir: "old"},
	} {
		if _, err := Start(t.Context(), o); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "1234567") {
			t.Errorf("%+v: got %v, want %q", o, err, want)
		}
	}
}

func TestCanceledStartReleasesTheDirectory(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	o := Options{StoreDir: t.TempDir()}
	for range 2 {
		if _, err := Start(ctx, o); !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
	}
}

func TestStartThatFailsAtItsLastStepLeavesNothing(t *testing.T) {
	dir := t.TempDir()
	pid := filepath.Join(dir, "pid")
	o := Options{StoreDir: dir, Config: fmt.Sprintf("pid_file: %q, ports_file_dir: %q", pid, filepath.Join(dir, "missing"))}
	if _, err := Start(t.Context(), o); err == nil {
		t.Fatal("the server has started without its ports file")
	}
	if _, err := os.Stat(pid); !os.IsNotExist(err) {
		t.Errorf("the PID file is left: %v", err)
	}
	start(t, Options{StoreDir: dir})
}

// TestImportPublishesNoProfiles looks at the imports, since nats-server in this test binary has registered the handlers.
func TestImportPublishesNoProfiles(t *testing.T) {
	if _, err := exec.LookPath("go"); err != nil && onWindows {
		t.Skip("needs the go command, which wine lacks")
	}
	imports := strings.Fields(string(must(exec.Command("go", "list", "-deps", ".").Output())))
	if !slices.Contains(imports, "net/http") || slices.Contains(imports, "net/http/pprof") {
		t.Errorf("the package imports %v", imports)
	}
}
