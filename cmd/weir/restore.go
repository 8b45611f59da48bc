package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"weir/node/admin/backup"
	"weir/node/admin/connect"
	"weir/node/admin/importer"
)

const restoreHelp = `Creates the streams of a restore point on a running server, with their consumers. It takes the newest restore point unless
--point or --at names another. A stream that has data is never overwritten. Without --server and --context, it connects to $NATS_URL.

A server that is not part of a cluster gives each stream one replica. The server lowers max_ack_pending, max_batch and duplicate_window to
its limits, and logs that. Ordered consumers are not restored, because their clients create new ones. An interest stream keeps all its
messages, even without consumers.

With --as, if the original stream exists, the new stream listens only on the subject that equals its name, and its messages do not expire.
It gets no mirror, sources, republish, schedules or max_bytes, and no consumers that push or send dead letters. If the original does not
exist, only max_age and TTLs are turned off, and only if they would remove restored messages at once. The names KV_NAME_SINCE and
OBJ_NAME_SINCE are reserved for undoing a purge.

--replace-lost reads the backup of a lost stream twice, because it first checks that the restore can succeed. When the command compares a
working stream with the restore point, the server may log the harmless warning "Backup of stream ... failed: no interest".

The exit code is 1 if a stream is NOT RESTORED or has LOST data. Other warnings leave it at 0. "weir help restore" has the steps.`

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

	c.Long = restoreHelp

	server.AddFlags(c.Flags(), "the account")
	c.Flags().StringVar(&r.As, "as", "", "restore the stream under this `NAME`")
	c.Flags().IntVar(&r.Replicas, "replicas", 0, "replicas of the streams (default: as they were)")
	c.Flags().Var(&r.Settings, "set", "change the configuration of the streams by `NAME=VALUE`, such as max_age=0; may be repeated")
	c.Flags().BoolVar(&r.ReplaceLost, "replace-lost", false, "also restore the streams whose only replica is lost, and leave working streams alone")
	c.Flags().BoolVar(&r.Partial, "partial", false, "restore what is intact of a corrupt stream, and list the missing sequences")
	return c
}
