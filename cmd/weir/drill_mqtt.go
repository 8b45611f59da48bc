//go:build unix

package main

import (
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"weir/cmd/internal/servertest/drill"
)

func mqttDrillCommand() *cobra.Command {
	o := drill.Options{Out: os.Stdout}
	c := &cobra.Command{
		Use:   "mqtt",
		Short: "Kill a server under the durable sessions of many MQTT devices",
		Long: "Connects devices with a durable session and a QoS 1 filter each to three servers, sends each a message, and meanwhile kills the\n" +
			"server that leads the sessions. The exit code is 1 if a session does not resume or an acknowledged message does not arrive.",
		Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) (err error) {
			if o.Binary, err = os.Executable(); err != nil {
				return err
			}
			ctx, stop := signal.NotifyContext(rootContext, os.Interrupt, syscall.SIGTERM)
			defer stop()
			return printDrill(drill.MQTT(ctx, o))
		},
	}
	c.Flags().IntVar(&o.Clients, "clients", 10_000, "number of devices; each takes a file descriptor")
	c.Flags().IntVar(&o.Rounds, "rounds", 1, "how often a server is killed")
	c.Flags().StringVar(&o.Dir, "dir", "", "directory for data and logs (default: a temporary one)")
	return c
}
