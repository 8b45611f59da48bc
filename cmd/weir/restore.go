package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"weir/cmd/internal/backup"
	"weir/cmd/internal/connect"
	"weir/cmd/internal/importer"
)

func restoreCommand() *cobra.Command {
	var server connect.Settings
	var r backup.Restore
	const short = "Restore streams from a backup, without overwriting any"
	c := pointCommand("restore --from DIR|s3://BUCKET/PREFIX", short, &r.Selection, func(ctx context.Context) error {
		switch {
		case r.As != "" && len(r.Streams) != 1:
			return errors.New("--as needs exactly one --stream")
		case strings.ContainsAny(r.As, " \t\r\n.*>/\\"):
			return fmt.Errorf("--as: %q is no name for a stream", r.As)
		case r.Replicas < 0:
			return errors.New("--replicas must be positive")
		}

		nc, err := server.OrEnvironment().Connect("weir restore")
		if err != nil {
			return err
		}
		defer nc.Close()

		r.Server = importer.NewClient(nc)
		return r.Run(ctx)
	})

	c.Long = "Creates the streams of a restore point on a running server, with their consumers. It takes the newest restore point unless\n" +
		"--point or --at names another. A stream that has data is never overwritten. \"weir help restore\" has the steps."

	server.AddFlags(c.Flags(), "the account")
	c.Flags().StringVar(&r.As, "as", "", "restore the stream under this `NAME`")
	c.Flags().IntVar(&r.Replicas, "replicas", 0, "replicas of the streams (default: as they were)")
	c.Flags().Var(&r.Settings, "set", "change the configuration of the streams by `NAME=VALUE`, such as max_age=0; may be repeated")
	c.Flags().BoolVar(&r.ReplaceLost, "replace-lost", false, "also restore the streams whose only replica is lost, and leave working streams alone")
	c.Flags().BoolVar(&r.Partial, "partial", false, "restore what is intact of a corrupt stream, and list the missing sequences")
	return c
}
