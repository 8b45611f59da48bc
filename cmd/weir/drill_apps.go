//go:build unix

package main

import (
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"weir/cmd/internal/servertest/drill"
)

func appsDrillCommand() *cobra.Command {
	o := drill.AppsOptions{Options: drill.Options{Out: os.Stdout}}
	c := &cobra.Command{
		Use:   "apps",
		Short: "Compare what ordinary applications notice of outages on several servers",
		Long: "Runs applications of nats.go and nats.js on their defaults, and MQTT clients, through step-downs, restarts, pauses of 3 s, kills\n" +
			"and silences. A silence freezes the leader for 6 s and then kills it. The drill prints failed operations, stalls, duplicates\n" +
			"and late messages on this binary, earlier releases and nats-server side by side, with a table for the clients of the servers\n" +
			"that survive and one for those of the server that fails. nats.js is left out if Node.js or its packages are missing.\n\n" +
			"The exit code is 1 if this binary loses or corrupts data, fails a publish at a step-down or a pause, or does clearly worse than\n" +
			"an earlier release. It is also 1 if a JetStream or MQTT client of a surviving server sees a failed operation, a duplicate, or a\n" +
			"stall of more than a second, or in a kill gets a message only after ack_wait. That second begins after the election in a\n" +
			"silence, and after the pause in a pause. A worker whose own server was restarted in the previous round may see the error\n" +
			"\"leadership change\", which ends the pull requests that it had sent through that server.",
		Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) (err error) {
			ctx, stop := signal.NotifyContext(rootContext, os.Interrupt, syscall.SIGTERM)
			defer stop()

			if o.Binary == "" {
				if o.Binary, err = os.Executable(); err != nil {
					return err
				}
			}
			if o.Reference, err = peerBinary(ctx, o.Reference); err != nil {
				return err
			}
			return printDrill(drill.Apps(ctx, o))
		},
	}
	c.Flags().StringVar(&o.Binary, "server", "", "the server binary to test (default: this one)")
	c.Flags().StringSliceVar(&o.Previous, "previous", nil, "binaries of earlier releases")
	c.Flags().StringVar(&o.Reference, "peer", "reference", "the other server: reference, none, or the path of a nats-server")
	c.Flags().StringSliceVar(&o.Outages, "outages", drill.AppsOutages, "the outages to run")
	c.Flags().IntVar(&o.Rounds, "rounds", 6, "how often each outage happens")
	c.Flags().IntVar(&o.OtherRounds, "other-rounds", 0, "how often it happens to earlier releases and nats-server (default: --rounds)")
	c.Flags().DurationVar(&o.SyncDelay, "sync-delay", 0, "time added to every fsync of the servers; needs Linux")
	c.Flags().StringVar(&o.NodeModules, "node-modules", "", "the directory that holds @nats-io/transport-node, @nats-io/jetstream and @nats-io/kv")
	c.Flags().StringVar(&o.Dir, "dir", "", "a new directory for data and logs (default: a temporary one)")
	return c
}
