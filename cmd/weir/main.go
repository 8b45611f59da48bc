// Command weir is a JetStream server whose acknowledgements can be trusted, and the tools around it.
//
// `weir serve`, or weir with nothing but flags, runs the server; `weir cluster` runs several on this machine. `weir sim`,
// `weir torture`, `weir bench` and `weir inspect` simulate it, break it, measure it, and print what it has stored; `weir import`
// copies the streams of another server.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"weir/cmd/internal/serve"
	"weir/node/config"
	"weir/node/embedded/release"
)

// rootContext is the base context of all commands. Signals cancel it for commands that ask for that.
var rootContext = context.Background()

// exitCode is an error that stands for an exit code; its command has already said what is wrong.
type exitCode int

func (e exitCode) Error() string { return fmt.Sprintf("exit code %d", int(e)) }

func main() { os.Exit(run(os.Args[1:])) }

func run(args []string) int {
	if len(args) == 0 || strings.HasPrefix(args[0], "-") {
		return serve.Run(args)
	}
	root := rootCommand()
	root.SetArgs(args)
	err := root.Execute()
	var code exitCode
	switch {
	case errors.As(err, &code):
		return int(code)
	case err != nil:
		fmt.Fprintln(os.Stderr, "weir:", config.WithoutSecrets(err.Error()))
		return 1
	}
	return 0
}

func rootCommand() *cobra.Command {
	root := &cobra.Command{
		Use:           "weir",
		Short:         "A JetStream server whose acknowledgements can be trusted",
		Long:          "Weir is a JetStream server: NATS clients and the nats command line talk to it.\nWithout a command, weir takes the flags of serve.",
		SilenceUsage:  true,
		SilenceErrors: true,
	}
	root.CompletionOptions.HiddenDefaultCmd = true
	root.AddCommand(serveCommand(), simCommand(), importCommand(), inspectCommand(), checkCommand(), canStopCommand(), healthCommand(), versionCommand())
	root.AddCommand(drainCommand(), rebalanceCommand(), placementCommand())
	root.AddCommand(restoreCommand(), salvageCommand())
	root.AddCommand(tools()...)
	root.AddCommand(helpTopics()...)
	return root
}

// serveCommand leaves flag parsing to the server, which unlike the tools accepts one or two dashes.
func serveCommand() *cobra.Command {
	c := &cobra.Command{
		Use:                "serve [options]",
		Short:              "Run the server",
		DisableFlagParsing: true,
		RunE: func(_ *cobra.Command, args []string) error {
			if code := serve.Run(args); code != 0 {
				return exitCode(code)
			}
			return nil
		},
	}
	c.SetHelpFunc(func(*cobra.Command, []string) { fmt.Print(serve.Usage) })
	return c
}

func versionCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "version",
		Short: "Print the version",
		Args:  cobra.NoArgs,
		Run:   func(*cobra.Command, []string) { fmt.Println(release.Line()) },
	}
}
