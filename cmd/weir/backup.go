package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"runtime/debug"
	"syscall"

	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"

	"weir/node/admin/backup"
	"weir/node/admin/connect"
	"weir/node/admin/importer"
	"weir/node/admin/points"
	"weir/node/admin/terminal"
)

const backupHelp = `Copies all streams of one account from a running server to a directory or to S3, with their consumers and the MQTT sessions.
Each run creates a restore point, which holds all streams as they were at one moment. After the first run, only the changes are sent.
"weir restore" brings a restore point back.
Without --server and --context, the command connects to $NATS_URL. If that is a nats-server, every run copies all messages.
If the server encrypts its data, a new backup needs either --key or --unencrypted.

With --keep, the last restore point before that period stays too. Restore points are deleted in batches, up to a thirtieth of the period
late, and only when they have expired by the clocks of both this machine and the server. If all your streams are created anew after each
restart, as memory streams on a single server are, pass --same-origin on every run.

Each run checks some of the backup's files, and uploads again those that are missing or truncated. That does not repair earlier restore
points, and only "weir backup verify" finds a flipped bit.

For S3, "--s3-credentials file" reads the AWS credentials file with $AWS_PROFILE, and "role" uses the role of the pod or instance. For a
private certificate authority, set $SSL_CERT_FILE. On a slow link, raise --s3-timeout until one request can transfer 16 MiB.
--s3-virtual-hosted is automatic at Amazon, Google and Alibaba, and --s3-endpoint never includes the bucket. Backblaze B2 and Google Cloud
Storage may need --s3-single-writer, but neither has been tested.

"weir help backup" explains retention, encryption, S3 and monitoring.`

const backupExamples = `  weir backup --server nats://USER:PASSWORD@HOST:4222 --to /backups/shop
  weir backup --to s3://backups/shop --every 1m --keep 30d
  weir backup list --from /backups/shop`

func backupCommand() *cobra.Command {
	var (
		server   connect.Settings
		to       backupLocation
		schedule backup.Schedule
	)
	c := &cobra.Command{
		Use:     "backup --to DIR|s3://BUCKET/PREFIX",
		Short:   "Back up the streams of an account, once or continuously",
		Long:    backupHelp,
		Example: backupExamples,
		Args:    cobra.NoArgs,
	}
	c.RunE = interruptible(func(ctx context.Context) error {
		switch {
		case to.location == "":
			return errors.New("--to must name a directory or s3://BUCKET/PREFIX; see `weir backup --help`, or `weir help backup` for the manual")
		case schedule.Full && schedule.Every > 0:
			return errors.New("--full is for a single run; leave out --every")
		}

		var options []nats.Option
		if schedule.Every > 0 {
			options = append(options, nats.MaxReconnects(-1), nats.IgnoreAuthErrorAbort())
		}
		nc, err := server.OrEnvironment().Connect("weir backup", options...)
		if err != nil {
			return err
		}
		defer nc.Close()

		schedule.Server, schedule.Out = importer.NewClient(nc), backupOutput()
		printServer(ctx, nc)
		schedule.Open = func(ctx context.Context) (*points.Repository, error) { return to.open(ctx, schedule.Create) }
		return schedule.Run(ctx)
	})

	flags := c.Flags()
	server.AddFlags(flags, "the account")
	to.addFlags(flags, "to")
	flags.Var((*longDuration)(&schedule.Every), "every", "keep running, and create a restore point at this interval, such as 1m")
	flags.Var((*longDuration)(&schedule.Keep), "keep", "how far back a restore must be possible, such as 30d; older data is deleted (default: keep all)")
	flags.BoolVar(&schedule.Full, "full", false, "send all messages again, and share no data with earlier restore points")
	flags.BoolVar(&schedule.SameOrigin, "same-origin", false, "declare that all earlier restore points came from this cluster, so that --keep may delete them")
	flags.BoolVar(&schedule.Unencrypted, "unencrypted", false, "begin a backup without --key although the server encrypts its data")
	flags.StringVar(&schedule.MetricsAddress, "metrics", "", "serve /metrics at `HOST:PORT`")
	flags.StringVar(&schedule.MetricsFile, "metrics-file", "", "write the metrics to `FILE` after each complete run")
	c.MarkFlagsMutuallyExclusive("key", "unencrypted")

	c.AddCommand(backupListCommand(), backupVerifyCommand(), backupExportCommand(), backupKeygenCommand())
	return c
}

// printServer says which server and account a backup or a restore uses, because variables may have chosen them.
func printServer(ctx context.Context, nc *connect.Conn) {
	// A user need not have the right to ask for its account. The refusal then ends the wait, and is no error of the command.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer nc.SetErrorHandler(nc.ErrorHandler())
	nc.SetErrorHandler(func(*nats.Conn, *nats.Subscription, error) { cancel() })

	account := "an account that the server does not name"
	if name := importer.NewClient(nc).Account(ctx); name != "" {
		account = "account " + name
	} else if nc.Prefix != "" {
		account = "the account behind " + nc.Prefix
	}
	fmt.Fprintf(terminal.Stderr, "using %s at %s\n", account, connect.WithoutUsers(nc.ConnectedUrl()))
}

// interruptible returns the RunE of a command that moves backups. Signals end its context.
func interruptible(run func(context.Context) error) func(*cobra.Command, []string) error {
	return func(*cobra.Command, []string) error {
		// The heap is a few segments, which cost the collector nothing to scan.
		if os.Getenv("GOGC") == "" {
			debug.SetGCPercent(25)
		}

		ctx, stop := signal.NotifyContext(rootContext, os.Interrupt, syscall.SIGTERM)
		defer stop()
		return run(ctx)
	}
}

func backupOutput() *backup.Output {
	info, err := terminal.Exact.Stat()
	return &backup.Output{Writer: terminal.Exact, Terminal: err == nil && info.Mode()&os.ModeCharDevice != 0}
}

// pointCommand returns a command that reads a restore point. It fills in s before it calls run.
func pointCommand(use, short string, s *backup.Selection, run func(context.Context) error) *cobra.Command {
	var from backupLocation
	c := &cobra.Command{Use: use, Short: short, Long: short + ".\nSee `weir help backup`.", Args: cobra.NoArgs}
	c.RunE = interruptible(func(ctx context.Context) (err error) {
		if c.Flags().Changed("point") && s.Number == 0 {
			return errors.New("restore points are numbered from 1")
		}
		if s.Repository, err = from.open(ctx, points.Open); err != nil {
			return err
		}
		s.Out = backupOutput()
		return run(ctx)
	})

	flags := c.Flags()
	from.addFlags(flags, "from")
	flags.Var((*moment)(&s.At), "at", "use the last restore point up to this `TIME`: 2026-03-01T14:30:00Z, '2026-03-01 14:30' (local), or 10m (ago)")
	flags.Uint64Var(&s.Number, "point", 0, "use the restore point with this `NUMBER` (default: the newest)")
	flags.StringArrayVar(&s.Streams, "stream", nil, "only the stream with this `NAME`; may be repeated")
	c.MarkFlagsMutuallyExclusive("at", "point")
	cobra.CheckErr(c.MarkFlagRequired("from"))
	return c
}

func backupListCommand() *cobra.Command {
	var s backup.Selection
	var last int
	c := pointCommand("list --from BACKUP", "List the restore points of a backup", &s, func(ctx context.Context) error {
		return s.List(ctx, last)
	})
	c.Flags().IntVar(&last, "last", 100, "show this many restore points; 0 for all")
	return c
}

func backupVerifyCommand() *cobra.Command {
	var s backup.Selection
	return pointCommand("verify --from BACKUP", "Read a whole restore point and check it, without a server", &s, s.Verify)
}

func backupExportCommand() *cobra.Command {
	var s backup.Selection
	var dir string
	c := pointCommand("export --from BACKUP --to DIR", "Write a restore point in the format of the nats tool", &s, func(ctx context.Context) error {
		return s.Export(ctx, dir)
	})
	c.Flags().StringVar(&dir, "to", "", "`DIR` that gets a directory for each stream")
	cobra.CheckErr(c.MarkFlagRequired("to"))
	return c
}

func backupKeygenCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "keygen FILE",
		Short: "Write a new encryption key for --key",
		Args:  cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			key, err := points.NewKey()
			if err != nil {
				return err
			}
			file, err := os.OpenFile(args[0], os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
			if err != nil {
				return err
			}

			_, err = fmt.Fprintln(file, key)
			if err := cmp.Or(err, file.Sync(), file.Close()); err != nil {
				return err
			}
			fmt.Fprintf(terminal.Stdout, "Keep a copy of %s in another place: nothing can be restored without it.\n", args[0])
			return nil
		},
	}
}
