package main

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"weir/cmd/internal/servertest/check/faults"
	"weir/node/admin/terminal"
)

const childHelp = `With --start, the check runs the server itself, as "make power-cut" does. It then sees each write of the server, so --power-cut undoes
overwrites too. The server gets the configuration DIR/server.conf, which must name the address of --server and the store_dir DIR/data.
The server's output goes to DIR/log.`

// addChildFlags lets a check start its own server. The command must already have its RunE.
func addChildFlags(c *cobra.Command, o *faults.Options) {
	program := c.Flags().String("start", "", "run this `PROGRAM`, Weir or nats-server, as the only server; needs Linux")
	dir := c.Flags().String("start-dir", "", "the `DIR` with the files of that server")

	runCheck := c.RunE
	c.RunE = func(c *cobra.Command, args []string) (err error) {
		switch {
		case *program == "" && *dir == "":
			return runCheck(c, args)
		case *program == "" || *dir == "":
			err = errors.New("--start and --start-dir need each other")
		default:
			o.Child, err = faults.StartChild(*program, *dir)
		}
		if err != nil {
			fmt.Fprintln(terminal.Stderr, "weir check:", err)
			return exitCode(2)
		}
		defer o.Child.Close()
		return runCheck(c, args)
	}
	hideMaintainerFlags(c, childHelp, "start", "start-dir")
}
