//go:build unix

package apptest

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"weir/sim/internal/testcluster"
)

// testName is the name of the test among the processes.
const testName = "test"

// runVariable names the environment variable that is different in each run.
const runVariable = "WEIR_TEST_RUN"

// program is the test or a service.
type program struct {
	// Services with the same command share a name, such as "service-1". Their labels are "service-1a", "service-1b" and so on.
	name, label string
	args        []string
}

// servicesOf names the commands of the flag --service.
func servicesOf(commands []string) (services []program) {
	var distinct []string
	copies := map[string]int{}
	for i, command := range commands {
		if copies[command]++; copies[command] == 1 {
			distinct = append(distinct, command)
		}
		name := fmt.Sprint("service-", slices.Index(distinct, command)+1)
		label := name
		if n := copies[command]; n > 26 {
			label += fmt.Sprint("-", n)
		} else if n > 1 || slices.Contains(commands[i+1:], command) {
			label += string(rune('a' + n - 1))
		}
		services = append(services, program{name, label, []string{"sh", "-c", command}})
	}
	return services
}

// addressVariables returns the environment variables that lead a process to its ports.
func addressVariables(ports testcluster.Ports) []string {
	const host = "127.0.0.1"
	address := func(variable, scheme string, port int, path string) string {
		// Many programs take their login from the URL. It stays as it was typed, because libraries differ in whether they need a scheme, and
		// in whether they decode percent signs.
		given, _, _ := strings.Cut(os.Getenv(variable), ",")
		if _, rest, hasScheme := strings.Cut(given, "://"); hasScheme {
			given = rest
		}
		login := given[:strings.LastIndex(given, "@")+1]
		return fmt.Sprintf("%s=%s://%s%s:%d%s", variable, scheme, login, host, port, path)
	}
	return []string{
		address("NATS_URL", "nats", ports.NATS, ""), address("NATS_WEBSOCKET_URL", "ws", ports.WebSocket, ""),
		address("MQTT_URL", "mqtt", ports.MQTT, ""), address("MQTT_WEBSOCKET_URL", "ws", ports.WebSocket, "/mqtt"),
		"MQTT_HOST=" + host, fmt.Sprint("MQTT_PORT=", ports.MQTT),
	}
}

// process is a program in one run, through all its restarts.
type process struct {
	program
	env []string
	// log takes the output. With a pipe, a child that outlives the program would hold up the run.
	log *os.File
	// connected and exited are closed when that first happens.
	connected, exited chan struct{}

	mu    sync.Mutex
	group int // the process group while the program runs, and otherwise 0
}

const (
	// exitTime is how long a program has to end after SIGTERM.
	exitTime = time.Second
	// restartWait is the time from the end of a service to its next start.
	restartWait = 200 * time.Millisecond
)

// run runs the program until it ends or ctx does, and then kills the children that it has left.
func (p *process) run(ctx context.Context) error {
	cmd := exec.CommandContext(ctx, p.args[0], p.args[1:]...)
	cmd.Env, cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = p.env, p.log, p.log, ownProcessGroup()
	cmd.Cancel, cmd.WaitDelay = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM) }, exitTime

	p.mu.Lock()
	err := cmd.Start()
	if err == nil {
		p.group = cmd.Process.Pid
	}
	p.mu.Unlock()
	if err != nil {
		return err
	}
	defer p.kill()
	return cmd.Wait()
}

// kill ends the program and its children at once, if it runs.
func (p *process) kill() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.group != 0 {
		_ = syscall.Kill(-p.group, syscall.SIGKILL) // the group may be empty
		p.group = 0
	}
}

// serve runs a service until ctx ends, and starts it again whenever it ends by itself.
func (p *process) serve(ctx context.Context, c *testcluster.Cluster) {
	noteExit := sync.OnceFunc(func() { close(p.exited) })
	for {
		err := p.run(ctx)
		if ctx.Err() != nil {
			return
		}
		noteExit()
		if err == nil {
			c.Note("%s has ended, and starts again", p.label)
		} else {
			c.Note("%s has ended (%v), and starts again", p.label, err)
		}
		if !sleep(ctx, restartWait) {
			return
		}
	}
}

// sleep reports whether the time has passed before ctx has ended.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}

func isClosed(c chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// outputBytesMax bounds the output that a result keeps of each process.
const outputBytesMax = 256 << 10

// output returns the end of what the process has printed.
func (p *process) output() string {
	info, err := p.log.Stat()
	var text []byte
	if err == nil {
		text, err = io.ReadAll(io.NewSectionReader(p.log, max(info.Size()-outputBytesMax, 0), outputBytesMax))
	}
	if err != nil {
		return fmt.Sprint("the output cannot be read: ", err)
	}
	return string(text)
}
