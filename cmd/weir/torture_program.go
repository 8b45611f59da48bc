//go:build unix

package main

import (
	"context"
	"errors"
	"os"

	"github.com/spf13/cobra"

	"weir/cmd/internal/servertest/torture"
)

const programHelp = `With a PROGRAM, your program is the only client. It finds the servers in NATS_URL, and the faults aim at the streams that it creates.
After --duration all faults are healed. The run ends when the program does, and with its exit code, or with 2 if the program succeeds
before any fault was injected. These faults hit servers at random, and seldom meet a message. To find the bugs of a program, begin with
"weir test", which aims its faults at messages. "weir help test" says when each command is the right one.
With a program, the default also leaves out wipe, rot, scale and hostile, which could lose a stream with one replica, or change your setup.
With --config, the servers take their rules from your file, but not its addresses, TLS and directories. These four faults are then
impossible, and so are reload and the three that ask a leader to step down, because weir torture adds no login of its own.

`

// programArgs accepts arguments only after "--".
func programArgs(c *cobra.Command, args []string) error {
	switch {
	case len(args) == 0:
		return nil
	case c.ArgsLenAtDash() != 0:
		return errors.New(`put "--" before the program: weir torture -- ./my-program`)
	case c.Flags().Changed("hostile") || c.Flags().Changed("history"):
		return errors.New("--hostile and --history cannot be used with a program")
	}
	return nil
}

// withProgram runs a program of the user against a cluster under faults.
func withProgram(ctx context.Context, o torture.Options, program []string) error {
	code, err := torture.RunProgram(ctx, torture.ProgramOptions{Program: program, Cluster: o.Cluster, Nemesis: o.Nemesis, Duration: o.Duration, Out: os.Stderr})
	if err == nil && code != 0 {
		return exitCode(code)
	}
	return err
}
