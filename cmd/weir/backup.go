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

	"weir/cmd/internal/backup"
	"weir/cmd/internal/connect"
	"weir/cmd/internal/importer"
	"weir/cmd/internal/points"
)

// addBackupCommands makes a command of the manual's page on backups.
func addBackupCommands(page *cobra.Command) {
	var (
		server   connect.Settings
		to       backupLocation
		schedule backup.Schedule
	)
	page.Use = "backup --to DIR|s3://BUCKET/PREFIX"
	page.Short = "Back up the streams of an account, once or continuously; the manual of backups"
	page.Args = cobra.NoArgs
	page.RunE = interruptible(func(ctx context.Context) error {
		switch {
		case page.Flags().NFlag() == 0:
			return page.Help()
		case to.location == "":
			return errors.New("--to must name a directory or s3://BUCKET/PREFIX")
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
		schedule.Open = func(ctx context.Context) (*points.Repository, error) { return to.open(ctx, points.Create) }
		return schedule.Run(ctx)
	})

	flags := page.Flags()
	server.AddFlags(flags, "the account")
	to.addFlags(flags, "to")
	flags.Var((*longDuration)(&schedule.Every), "every", "go on, and make a point at this interval, such as 1m")
	flags.Var((*longDuration)(&schedule.Keep), "keep", "delete what no restore within this time needs, such as 30d (default: keep all)")
	flags.BoolVar(&schedule.Full, "full", false, "send all messages, and share nothing with earlier points")
	flags.BoolVar(&schedule.SameOrigin, "same-origin", false, "take this server for the origin of all earlier points, so that --keep deletes them")
	flags.StringVar(&schedule.MetricsAddress, "metrics", "", "serve /metrics at `HOST:PORT`")
	flags.StringVar(&schedule.MetricsFile, "metrics-file", "", "write the metrics to `FILE` after each complete run")

	page.AddCommand(backupListCommand(), backupVerifyCommand(), backupExportCommand(), backupKeygenCommand())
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
	info, err := os.Stdout.Stat()
	return &backup.Output{Writer: os.Stdout, Terminal: err == nil && info.Mode()&os.ModeCharDevice != 0}
}

// pointCommand returns a command that reads a point. It fills in s before it calls run.
func pointCommand(use, short string, s *backup.Selection, run func(context.Context) error) *cobra.Command {
	var from backupLocation
	c := &cobra.Command{Use: use, Short: short, Long: short + ".\nSee `weir help backup`.", Args: cobra.NoArgs}
	c.RunE = interruptible(func(ctx context.Context) (err error) {
		if c.Flags().Changed("point") && s.Number == 0 {
			return errors.New("points are numbered from 1")
		}
		if s.Repository, err = from.open(ctx, points.Open); err != nil {
			return err
		}
		s.Out = backupOutput()
		return run(ctx)
	})

	flags := c.Flags()
	from.addFlags(flags, "from")
	flags.Var((*moment)(&s.At), "at", "use the last point up to this `TIME`: 2026-03-01T14:30:00Z, '2026-03-01 14:30' (local), or 10m (ago)")
	flags.Uint64Var(&s.Number, "point", 0, "use the point with this `NUMBER` (default: the newest)")
	flags.StringArrayVar(&s.Streams, "stream", nil, "only the stream with this `NAME`; may be repeated")
	c.MarkFlagsMutuallyExclusive("at", "point")
	cobra.CheckErr(c.MarkFlagRequired("from"))
	return c
}

func backupListCommand() *cobra.Command {
	var s backup.Selection
	var last int
	c := pointCommand("list --from BACKUP", "List the points of a backup", &s, func(ctx context.Context) error { return s.List(ctx, last) })
	c.Flags().IntVar(&last, "last", 100, "show this many points; 0 for all")
	return c
}

func backupVerifyCommand() *cobra.Command {
	var s backup.Selection
	return pointCommand("verify --from BACKUP", "Read and check all of a point, without a server", &s, s.Verify)
}

func backupExportCommand() *cobra.Command {
	var s backup.Selection
	var dir string
	c := pointCommand("export --from BACKUP --to DIR", "Write a point as a backup of the nats tool", &s, func(ctx context.Context) error {
		return s.Export(ctx, dir)
	})
	c.Flags().StringVar(&dir, "to", "", "`DIR` that gets a directory for each stream")
	cobra.CheckErr(c.MarkFlagRequired("to"))
	return c
}

func backupKeygenCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "keygen FILE",
		Short: "Write a new key for --key",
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
			fmt.Printf("Keep a copy of %s in another place: nothing can be restored without it.\n", args[0])
			return nil
		},
	}
}
