//go:build unix

package main

import (
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"weir/cmd/internal/cluster"
)

// clusterCommand runs several servers for a person to play with.
func clusterCommand() *cobra.Command {
	o := cluster.Options{Out: os.Stdout}
	c := &cobra.Command{
		Use:   "cluster [-- flags of each server]",
		Short: "Run a local cluster for development",
		Long: "Starts one process per server, each with its configuration file and data in a subdirectory of --dir,\n" +
			"shows their logs, and says how to connect. Ctrl-C shuts them down gracefully. A killed server is not restarted;\n" +
			"the command that restarts it is printed. The routine lines of a server's start are shown only if you pass flags\n" +
			"to the servers, as in `weir cluster -- -D`.",
		RunE: func(_ *cobra.Command, args []string) error {
			self, err := os.Executable()
			if err != nil {
				return fmt.Errorf("find the program to start: %w", err)
			}
			if o.Dir == "" {
				return errors.New("--dir is empty")
			}
			o.Command, o.Args = []string{self, "serve"}, args
			return cluster.Run(o)
		},
	}
	f := c.Flags()
	f.IntVar(&o.Nodes, "nodes", 3, "number of servers")
	f.StringVar(&o.Dir, "dir", "./data/cluster", "directory for configurations and data")
	f.IntVar(&o.Port, "port", 4222, "client port of the first server")
	f.IntVar(&o.ClusterPort, "cluster-port", 6222, "cluster port of the first server")
	f.IntVar(&o.HTTPPort, "http-port", 8222, "monitoring port of the first server")
	return c
}
