package serve

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"runtime/debug"
	"slices"
	"strconv"
	"syscall"
	"time"

	"weir/cmd/internal/serve/logfile"
	"weir/node/admin/terminal"
	"weir/node/config"
	"weir/node/embedded"
	"weir/node/embedded/flags"
	"weir/node/embedded/release"
	"weir/node/host"
	"weir/node/host/logqueue"
	"weir/node/host/sysinfo"
)

// Run is the server command: it reads the command line and serves until a signal ends it. The result is the exit code.
func Run(args []string) int {
	f, err := flags.Parse(args)
	var wrong flags.UsageError
	switch {
	case errors.As(err, &wrong):
		// The whole usage would push the error off the screen.
		fmt.Fprintf(terminal.Stderr, "weir: %v\n`weir serve --help` lists the flags, and `weir --help` the commands.\n", wrong)
		return 2
	case err != nil:
		return exitCode(err)
	case f.Help:
		fmt.Print(Usage)
		return 0
	case f.Version:
		fmt.Println(release.Line())
		return 0
	case f.Signal != "":
		return exitCode(sendSignal(f.Signal))
	case f.TestReload != "":
		return testReload(f, args)
	case f.Check && f.File == "":
		return exitCode(rehearse(f, args))
	case f.Check:
		return exitCode(check(f.File, args))
	}
	stopProfile, err := startProfile(f)
	if err != nil {
		return exitCode(err)
	}
	defer stopProfile()
	return serve(args)
}

// exitCode prints an error, if there is one, and returns the exit code for it.
func exitCode(err error) int {
	if err == nil {
		return 0
	}
	parts := []error{err}
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		parts = joined.Unwrap()
	}
	for _, part := range parts {
		fmt.Fprintf(terminal.Stderr, "weir: %v\n", part)
	}
	return 1
}

var errNoFile = errors.New("must specify [-c, --config] option to check configuration file syntax")

// check is the -t flag: it says whether a configuration could be served, and prints its notices.
func check(file string, args []string) error {
	if file == "" {
		return errNoFile
	}
	digest, err := checkAndNotify(args)
	if err == nil {
		fmt.Fprintf(terminal.Stderr, "weir: configuration file %s is valid (%s)\n", file, digest)
	}
	return err
}

// rehearse is -t without a configuration file: it tries the adoption of a nats-server that was started with flags alone.
func rehearse(f *flags.Flags, args []string) error {
	var given config.Config
	f.Apply(&given)
	// Otherwise -c with an unset shell variable would pass as a valid configuration.
	if !given.JetStream.Adopt && !given.JetStream.AdoptDamaged {
		return errNoFile
	}

	// Without JetStream nothing would be read, and the silence would look like success.
	if !given.JetStream.Enabled {
		fmt.Fprintln(terminal.Stderr, "weir: rehearsing with -js, which the real start needs too")
		args = append(slices.Clone(args), "-js")
	}
	_, err := checkAndNotify(args)
	return err
}

// checkAndNotify checks the configuration that a command line describes, and prints its notices.
func checkAndNotify(args []string) (digest string, err error) {
	digest, notices, err := embedded.Check(embedded.Options{Flags: args})
	for _, notice := range notices {
		fmt.Fprintf(terminal.Stderr, "weir: %s\n", notice)
	}
	return digest, err
}

// exitRestartRequired is the exit code of --test_reload for a valid configuration that only a restart can apply.
const exitRestartRequired = 3

// testReload is the flag --test_reload. It returns the exit code.
func testReload(f *flags.Flags, args []string) int {
	if !f.Check {
		return exitCode(errors.New("--test_reload can only be used together with -t"))
	}
	if err := check(f.File, args); err != nil {
		return exitCode(err)
	}

	notices, err := embedded.CheckReloadWithNotices(embedded.Options{Flags: args}, f.TestReload)
	for _, notice := range notices {
		fmt.Fprintf(terminal.Stderr, "weir: %s: %s\n", f.TestReload, notice)
	}
	switch {
	case errors.Is(err, embedded.ErrRestartRequired):
		fmt.Fprintf(terminal.Stderr, "weir: %v\n", err)
		return exitRestartRequired
	case err == nil:
		fmt.Fprintf(terminal.Stderr, "weir: configuration file %s can be reloaded\n", f.TestReload)
	}
	return exitCode(err)
}

// command connects a server to the process.
type command struct {
	sink   *logfile.Logger
	queue  *logqueue.Queue // in front of sink
	log    *slog.Logger
	caught chan os.Signal
}

// serve runs a server from its start to its end, and returns the exit code.
func serve(args []string) int {
	if len(args) == 0 { // without flags an embedded server keeps to itself
		args = []string{"--port", strconv.Itoa(config.DefaultPort)}
	}
	sink := logfile.Unconfigured()
	queue := logqueue.For(sink)
	defer func() {
		queue.Flush()
		_ = queue.Call("close the log", sink.Close) // there is no log left for the error
	}()
	c := &command{sink: sink, queue: queue, log: slog.New(queue), caught: catch()}
	defer signal.Stop(c.caught)
	host.AddProcessor()
	sysinfo.LimitGC()
	var server *embedded.Server
	var err error
	outcome := c.interruptible(abandonAfter, func(ctx context.Context) {
		server, err = embedded.Start(ctx, embedded.Options{Flags: args, Logger: c.log})
	})
	switch {
	case outcome == abandoned:
		// The data directory survives a kill at any moment, so the exit loses nothing.
		c.log.Info("Exiting in the middle of the start; the next start recovers the streams again")
		return 0
	case errors.Is(err, context.Canceled):
		return 0
	case err != nil:
		return c.ended(err)
	case outcome == interrupted:
		return c.ended(server.Shutdown())
	case outcome == lameDuck:
		// The server accepts clients shortly before its start returns, so there may be some to send away.
		server.LameDuck()
		return c.ended(c.obey(server, true))
	}
	// Free the recovery buffers now; on an idle server the next collection may be far off.
	debug.FreeOSMemory()
	sysinfo.TuneGC()

	stopReloads := c.answerReloads(server.Reload)
	defer stopReloads()
	c.notifyReady()
	return c.ended(c.obey(server, false))
}

// ended returns the exit code for the end of a server. Standard error is the first place where the user looks, so an error is printed
// unless the server has logged it there.
func (c *command) ended(err error) int {
	if err != nil && c.sink.Configured() && c.sink.ToStderr() {
		return 1
	}
	return exitCode(err)
}

// abandonAfter is how long a stop signal waits for a start to wind up.
const abandonAfter = 3 * time.Second

// startOutcome is how a start has ended.
type startOutcome uint8

const (
	// finished: the start has returned, and no stop signal has come.
	finished startOutcome = iota
	// interrupted: the start has returned after a stop signal.
	interrupted
	// lameDuck: the start has returned, and the only stop signal was that for the lame duck mode.
	lameDuck
	// abandoned: the start is still running.
	abandoned
)

// String names the outcome.
func (o startOutcome) String() string {
	return [...]string{"finished", "interrupted", "lame duck", "abandoned"}[o]
}

// interruptible runs start with a context that a stop signal cancels. That includes the signal for the lame duck mode, since a server that
// is still recovering has no clients to send away. Other signals are left for later. A start that is decoding a large file, or hangs in
// reading one, is not waited for longer than patience.
func (c *command) interruptible(patience time.Duration, start func(context.Context)) (outcome startOutcome) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	done := make(chan struct{})
	go func() {
		defer close(done)
		start(ctx)
	}()
	var postponed []os.Signal
	var overdue <-chan time.Time
	for {
		select {
		case <-done:
			for _, s := range postponed {
				select {
				case c.caught <- s:
				default: // signalsMax others have just arrived
				}
			}
			return outcome
		case <-overdue:
			return abandoned
		case s := <-c.caught:
			if s == syscall.SIGINT || s == syscall.SIGTERM || s == signalLameDuck {
				c.log.Info(fmt.Sprintf("Trapped %q signal", s))
				if outcome == finished {
					outcome, overdue = lameDuck, time.After(patience)
				}
				if s != signalLameDuck {
					outcome = interrupted
					signal.Reset(syscall.SIGINT) // a second one ends the process at once
				}
				cancel()
			} else if !slices.Contains(postponed, s) {
				postponed = append(postponed, s)
			}
		}
	}
}

// obey acts on signals until the server has ended. ducking says that the server is in lame duck mode already.
func (c *command) obey(server *embedded.Server, ducking bool) error {
	end := make(chan struct{})
	go func() {
		defer close(end)
		_ = server.Wait() // it is asked again below
	}()
	go followCPULimit(end)
	for {
		select {
		case <-end:
			return server.Wait()
		case s := <-c.caught:
			c.log.Info(fmt.Sprintf("Trapped %q signal", s))
			switch s {
			case syscall.SIGINT:
				return server.Shutdown()
			case syscall.SIGTERM:
				if !ducking {
					return server.Shutdown()
				}
			case signalReopen:
				c.reopen()
			case signalLameDuck:
				ducking = true
				server.LameDuck()
			case syscall.SIGHUP:
				_ = server.Reload() // it logs the outcome
			}
		}
	}
}

func (c *command) reopen() {
	if err := c.queue.Call("reopen the log file", c.sink.Reopen); err != nil {
		c.log.Error("Reopening the log file: " + err.Error())
		return
	}
	c.log.Info("File log re-opened")
}
