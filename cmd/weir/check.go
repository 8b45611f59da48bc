package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/signal"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"weir/cmd/internal/servertest/check"
	"weir/cmd/internal/servertest/judge"
	"weir/node/admin/connect"
	"weir/node/admin/terminal"
	"weir/node/config"
	"weir/node/embedded/release"
)

const checkHelp = `Checks that a running server or cluster, Weir or nats-server, is linearizable. It looks for lost messages, stale reads, lost updates,
duplicates, and jobs that a work queue has lost, has kept after their ack, or has given to two workers at once.

By default its own clients use a new stream, a Key-Value bucket and a work queue, which are deleted afterwards. With --proxy it records
the traffic of your application instead. Faults are optional, and hit the leader of a stream; use them on test clusters only.

The chosen kinds of faults take turns, one at a time. --pause with --partition adds a fault in which a frozen leader resumes while it is
still cut off. A killed process is restarted with its arguments, environment and user, unless a supervisor has done so. --partition uses
the nftables table "inet weir_check_PID". At the end, or on Ctrl-C, the check undoes its fault, and waits up to a minute for all replicas.

The checker Porcupine searches the three histories. Each is then linearizable, not linearizable, or undecided. The clients make about
100,000 requests to each stream at most, so that the search can decide. With --history it checks a file instead, which --save or a test
in any language has written.

Each violation is explained by the few operations that prove it, and drawn in an HTML page. The exit code is 1 for violations. It is 0 only
if all that was asked for was tested and decided, and otherwise 2. "weir help linearizability" has the details.`

const checkExamples = `  weir check --server localhost:4222
  weir check --server localhost:4222 --duration 5m --kill --pause
  weir check --server localhost:4222 --pause --container n1=nats-1,n2=nats-2,n3=nats-3
  weir check --server n1 --fault 'ssh $LEADER systemctl stop nats' --heal 'ssh $LEADER systemctl start nats'
  weir check --server n1 --proxy 127.0.0.1:4333
  weir check --history history.jsonl --html report.html`

// checkFlags are the flags of weir check.
type checkFlags struct {
	check.Options
	server        connect.Settings
	proxy, page   string
	history, save string
	failUndecided bool
}

func checkCommand() *cobra.Command {
	o := &checkFlags{Options: check.Options{Out: terminal.Stderr}}
	c := &cobra.Command{
		Use:     "check --server URL",
		Short:   "Check a running server or cluster for linearizability: no lost messages, no stale reads",
		Long:    checkHelp,
		Example: checkExamples,
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			o.AllReplicas = o.failUndecided
			if o.proxy != "" && !c.Flags().Changed("duration") {
				o.Duration = 0
			}
			report, err := o.run(c.Flags())
			if err != nil {
				fmt.Fprintln(terminal.Stderr, "weir check:", config.WithoutSecrets(err.Error()))
				return exitCode(2)
			}
			report.Checker = release.Line()
			report.Command = commandWithoutSecrets(c.Flags())
			if o.save != "" {
				if err := report.Save(o.save); err != nil {
					report.LeaveOpen("the histories were not saved (%v); give --save another file", err)
				}
			}
			if o.failUndecided {
				report.RequireSearches()
			}
			return concludeCheck(report, o.page, c.Flags().Changed("html"))
		},
	}
	f := c.Flags()
	f.SortFlags = false
	// Plans call the fault power_cut.
	f.SetNormalizeFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		return pflag.NormalizedName(strings.ReplaceAll(name, "_", "-"))
	})
	f.StringSliceVar(&o.Servers, "server", nil, "URLs of servers, with user and password if needed; the rest of the cluster is discovered")
	o.server.AddPrefixedFlags(f, "")
	f.Lookup("js-domain").Hidden = true // validate explains why a check cannot use it
	f.DurationVar(&o.Duration, "duration", time.Minute, "how long to check; 0, the default with --proxy, is until Ctrl-C or until a history is full")
	f.StringVar(&o.page, "html", "weir-check.html", "file for the report, with Porcupine's pictures; the default one is written only if there are violations")
	f.StringVar(&o.save, "save", "", "write the histories to this `file`")
	f.StringVar(&o.history, "history", "", "check the histories in this `file`, without a server; see weir help histories")
	f.BoolVar(&o.failUndecided, "fail-undecided", false,
		"also exit with 2 if a server that was down at the start stays down, or if a history is partial")
	f.StringVar(&o.proxy, "proxy", "", "listen at this address and record the clients that connect, instead of making requests")
	f.StringSliceVar(&o.Load.Workloads, "workloads", check.Workloads, "what the clients use")
	f.IntVar(&o.Load.Clients, "clients", 6, "clients of each workload")
	f.IntVar(&o.Load.Keys, "keys", 3, "subjects of each workload")
	f.IntVar(&o.Load.Rate, "rate", 500, "requests per second of all clients together, at most")
	f.IntVar(&o.Load.Replicas, "replicas", 0, "replicas of the streams (default: 3 in a cluster, otherwise 1)")
	f.BoolVar(&o.Load.Direct, "direct", true, "let any replica answer reads, as Key-Value buckets do; false: the leader only")
	f.BoolVar(&o.Faults.Kill, "kill", false, "kill a server and start it again")
	f.BoolVar(&o.Faults.Pause, "pause", false, "freeze a server and let it resume")
	f.BoolVar(&o.Faults.Partition, "partition", false, "cut a server off from the others; for processes this needs root and nftables")
	f.BoolVar(&o.Faults.PowerCut, "power-cut", false, "kill all servers and destroy their unsynced appends, in every stream; for processes on ext4 or XFS; Weir needs --start, see --help-all")
	f.StringToStringVar(&o.Faults.Containers, "container", nil, "`SERVER=CONTAINER` for each server, unless they are processes on this machine")
	f.StringVar(&o.Faults.Engine, "engine", "docker", "program that manages the containers")
	f.StringVar(&o.Faults.Command, "fault", "", "shell command that breaks the server named $LEADER")
	f.StringVar(&o.Faults.HealCommand, "heal", "", "shell command that undoes --fault")
	f.StringSliceVar(&o.Faults.Streams, "leader-of", nil, "with --proxy: streams whose leaders the faults hit (default: any server)")
	f.DurationVar(&o.Faults.Every, "every", 5*time.Second, "time between faults")
	f.DurationVar(&o.Faults.Hold, "hold", 10*time.Second, "how long a fault lasts")
	addChildFlags(c, &o.Faults.Options)
	return c
}

func (o *checkFlags) validate() error {
	unknown := func(w string) bool { return !slices.Contains(check.Workloads, w) }
	switch {
	case len(o.Servers) == 0:
		return missingServer(os.Getenv("NATS_URL"))
	case o.Load.Clients < 1 || o.Load.Keys < 1 || o.Load.Rate < 1:
		return errors.New("--clients, --keys and --rate must be at least 1")
	case len(o.Load.Workloads) == 0 || slices.ContainsFunc(o.Load.Workloads, unknown):
		return fmt.Errorf("--workloads takes one or more of %s", strings.Join(check.Workloads, ", "))
	case o.server.Domain != "" || o.server.APIPrefix != "":
		return errors.New("a check connects to each server that it tests: leave out the JetStream domain, and name a server of that domain")
	case o.server.TLSFirst && o.proxy != "":
		return errors.New("--proxy does not work with --tlsfirst")
	case o.Faults.HealCommand != "" && o.Faults.Command == "":
		return errors.New("--heal needs --fault")
	}
	return nil
}

// checkFile checks the file that --history names.
func (o *checkFlags) checkFile(flags *pflag.FlagSet) (_ *check.Report, err error) {
	flags.Visit(func(f *pflag.Flag) {
		if f.Name != "history" && f.Name != "html" && f.Name != "fail-undecided" {
			err = fmt.Errorf("--history checks a file without a server, so leave out --%s", f.Name)
		}
	})
	if err != nil {
		return nil, err
	}

	history, historyErr := os.Stat(o.history)
	page, pageErr := os.Stat(o.page)
	if historyErr == nil && pageErr == nil && os.SameFile(history, page) {
		return nil, fmt.Errorf("the report would overwrite the history %s; give --html another file", o.history)
	}
	return check.Saved(o.history)
}

// checkMemoryBytes is the size of the heap from which on the collector works harder, unless GOMEMLIMIT says otherwise.
const checkMemoryBytes = 900 << 20

func (o *checkFlags) run(flags *pflag.FlagSet) (*check.Report, error) {
	if flags.Changed("history") {
		// Most of the heap is the history, which stays to the end. A fixed limit would make the collector thrash on a long one.
		defer debug.SetGCPercent(debug.SetGCPercent(40))
		return o.checkFile(flags)
	}
	if os.Getenv("GOMEMLIMIT") == "" {
		defer debug.SetMemoryLimit(debug.SetMemoryLimit(checkMemoryBytes))
	}

	if err := errors.Join(o.loadConnection(), o.validate()); err != nil {
		return nil, err
	}
	if err := judge.CheckWritable(o.save); err != nil {
		return nil, fmt.Errorf("--save: %w", err)
	}
	o.Load.Seed = uint64(time.Now().UnixNano())
	ctx, stop := signal.NotifyContext(rootContext, os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	context.AfterFunc(ctx, stop) // The first signal heals and judges; a second one ends the process.
	if o.proxy == "" {
		return check.Run(ctx, o.Options)
	}
	listener, err := net.Listen("tcp", o.proxy)
	if err != nil {
		return nil, fmt.Errorf("--proxy: %w", err)
	}
	if o.server.Cert != "" && !listener.Addr().(*net.TCPAddr).IP.IsLoopback() {
		return nil, errors.Join(errors.New("--proxy lends --tlscert to all its clients, so it must listen on a loopback address"), listener.Close())
	}
	return check.Record(ctx, o.Options, listener)
}

func (o *checkFlags) loadConnection() (err error) {
	if len(o.Servers) > 0 {
		o.server.Server = strings.Join(o.Servers, ",")
	}
	if o.server, err = o.server.Resolve(); err != nil || o.server.Server == "" {
		return err // NATS_CONTEXT may name production servers, so without a server from the flags, validate says what is missing
	}
	completed, hint, err := o.server.Complete()
	if err != nil {
		return err
	}

	// The client library does the same for the other commands, which give it the list in one string.
	o.Servers = strings.Split(completed.Server, ",")
	for i, address := range o.Servers {
		o.Servers[i] = strings.TrimSuffix(strings.TrimSpace(address), "/")
	}
	// A proxy lends its certificate to every client on this machine, so the operator has to name that certificate.
	if o.proxy != "" && completed.Cert != o.server.Cert {
		completed.Cert, completed.Key = o.server.Cert, o.server.Key
		hint += "; --proxy ignores NATS_CERT, so pass --tlscert to lend a certificate to all its clients"
	}
	o.server = completed
	o.ConnectHint = hint
	options, err := o.server.Options()
	if err != nil {
		return fmt.Errorf("%w%s", err, hint)
	}
	o.Connection = func() []nats.Option { return options }
	o.TLS, err = o.server.TLS()
	return err
}

// commandWithoutSecrets returns the command line for a report that others will read. It leaves out credentials in URLs, and shell commands,
// which may hold any.
func commandWithoutSecrets(flags *pflag.FlagSet) string {
	const hidden = "[hidden]"
	command := "weir check"
	flags.Visit(func(f *pflag.Flag) {
		values := []string{f.Value.String()}
		if list, ok := f.Value.(pflag.SliceValue); ok {
			values = slices.Clone(list.GetSlice())
		}
		for i, value := range values {
			at := strings.LastIndexByte(value, '@')
			switch {
			case f.Name == "fault" || f.Name == "heal" || f.Name == "password" || f.Name == "token" || connect.IsEmbedded(value):
				values[i] = hidden
			case f.Name == "server" && at >= 0:
				values[i] = hidden + value[at:]
			case f.Name == "container":
				values[i] = strings.Trim(value, "[]")
			}
		}
		command += " --" + f.Name
		if value := strings.Join(values, ","); value != f.NoOptDefVal {
			command += "=" + value
		}
	})
	return command
}

// concludeCheck prints the report, writes it to the named page if there are violations or if it is wanted, and returns the exit code.
func concludeCheck(report *check.Report, page string, wanted bool) error {
	if len(report.Violations) == 0 && report.Incomplete() {
		defer fmt.Fprint(terminal.Stdout, report) // Its last line says what to change, so the name of the page comes before it.
	} else {
		fmt.Fprint(terminal.Stdout, report)
	}
	if wanted && page != "" || len(report.Violations) > 0 {
		file, err := os.Create(page)
		if err != nil {
			return err
		}
		if err := errors.Join(report.WriteHTML(file), file.Close()); err != nil {
			return err
		}
		fmt.Fprintln(terminal.Stdout, "Report:", page)
	}
	switch {
	case len(report.Violations) > 0:
		return exitCode(1)
	case report.Incomplete():
		return exitCode(2)
	}
	return nil
}
