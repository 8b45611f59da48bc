package main

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"strconv"

	"github.com/spf13/cobra"

	"weir/cmd/internal/datadir"
	"weir/cmd/internal/inspect"
	"weir/node/admin/terminal"
	"weir/node/config/syntax"
	"weir/spec/ident"
)

func inspectCommand() *cobra.Command {
	var o inspect.Options
	var group string
	c := &cobra.Command{
		Use:   "inspect DIR",
		Short: "Print and check what a stopped server has on its disk",
		Long: "Prints what a stopped server has stored in DIR, which is its store directory or the jetstream directory in it. The output shows\n" +
			"the segments of the log. For each Raft group it shows the Raft state, log, checkpoint and message blocks, and the state that a\n" +
			"start would rebuild from them. Every message is read and checked, and corrupt data is marked DAMAGE. Nothing is changed.\n" +
			"The exit code is 1 if data is corrupt, or if the directory cannot be read.\n" +
			"The key of an encrypted directory is read from the environment variable " + datadir.KeyVariable + ". If the key has spaces or a\n" +
			"semicolon, the value must itself include quotes, as in " + datadir.KeyVariable + `='"two words"'.`,
		Args: cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			o.Dir, o.Key = args[0], keyFromEnvironment()
			if group != "" {
				id, err := strconv.ParseUint(group, 16, 64)
				if err != nil || id == 0 {
					return fmt.Errorf("--group %s: a group is a hexadecimal number, as in the output", group)
				}
				o.Group = ident.Group(id)
			}
			out := bufio.NewWriter(terminal.Exact)
			o.Out = terminal.Writer(out)
			return errors.Join(inspect.Run(o), out.Flush())
		},
	}
	c.Flags().StringVar(&group, "group", "", "print this group only (hexadecimal, as in the output)")
	c.Flags().BoolVar(&o.Log, "log", false, "print every entry of the log with its commands")
	c.Flags().BoolVar(&o.Messages, "messages", false, "print every message of the blocks; the newest may only be in the log, see --log")
	return c
}

// keyFromEnvironment returns the key that a server gets from "key: $JS_KEY", which removes quotes, for example. A value that the server
// would reject is taken literally.
func keyFromEnvironment() string {
	if tree, err := syntax.Parse("", "key: $"+datadir.KeyVariable, syntax.Host{LookupEnv: os.LookupEnv}); err == nil {
		value := tree["key"].(*syntax.Value)
		if key, ok := value.Data.(string); ok && value.Cut == nil {
			return key
		}
	}
	return os.Getenv(datadir.KeyVariable)
}
