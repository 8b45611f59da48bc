package main

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"weir/node/admin/backup"
	"weir/node/admin/connect"
	"weir/node/admin/importer"
)

const restoreHelp = `Creates the streams of a restore point on a running server, with their consumers. It takes the newest restore point unless
--point or --at names another. A stream that has data is never overwritten. Without --server and --context, it connects to $NATS_URL.

A server that is not part of a cluster gives each stream one replica. The server lowers max_ack_pending, max_batch and duplicate_window to
its limits, and logs that. The push consumers with which client libraries watch a bucket never block a restore. They may be left out,
because their clients create new ones. An interest stream keeps all its messages, even without consumers.

The first new message of a restored stream skips the sequences that the lost stream has probably used, so that open readers miss nothing
and a lost revision matches no new value. The command estimates their number and prints it. --skip sets the number, and --skip 0 leaves
no gap. Pass --skip 0 if a cluster of nats-server 2.14 or older mirrors the stream, because it replicates each skipped sequence by itself.
Mirrors, sealed streams, MQTT sessions and streams under another name skip nothing.

With --as, if the original stream exists, the new stream listens only on the subject that equals its name, and its messages do not expire.
It gets no mirror, sources, republish, schedules or max_bytes, and no consumers that push or send dead letters. If the original does not
exist, only max_age and TTLs are turned off, and only if they would remove restored messages at once.

` + restoreMissingHelp + `

--replace-lost reads the backup of a lost stream twice, because it first checks that the restore can succeed. When the command compares a
working stream with the restore point, the server may log the harmless warning "Backup of stream ... failed: no interest".

The exit code is 1 if a stream is NOT RESTORED or has LOST data. Other warnings leave it at 0. "weir help restore" has the steps,
and "weir help undo" those for a purge or a bad deployment.`

func restoreCommand() *cobra.Command {
	var server connect.Settings
	var r backup.Restore
	var missing missingFlags
	var skip uint64
	var c *cobra.Command
	const short = "Restore streams from a backup, without overwriting any"
	c = pointCommand("restore --from DIR|s3://BUCKET/PREFIX", short, &r.Selection, func(ctx context.Context) error {
		switch {
		case r.As != "" && len(r.Streams) != 1:
			return errors.New("--as needs exactly one --stream")
		case strings.ContainsAny(r.As, " \t\r\n.*>/\\"):
			return fmt.Errorf("--as: %q is no name for a stream", r.As)
		case r.Replicas < 0:
			return errors.New("--replicas must be positive")
		case skip > backup.LongestSkip:
			return fmt.Errorf("--skip can be at most %d", backup.LongestSkip)
		case skip > 0 && r.As != "":
			return errors.New("a stream that is restored with --as skips no sequences, so leave out --skip")
		}
		if c.Flags().Changed("skip") {
			r.Skip = &skip
		}
		r.ServerFlags, r.Flags = repeatableFlags(c.Flags())
		r.ToolFlags, r.ToolLacksLogin = server.ToolFlags()

		if err := missing.check(&r.Selection); err != nil {
			return err
		}

		nc, err := server.OrEnvironment().Connect("weir restore")
		if err != nil {
			return err
		}
		defer nc.Close()

		printServer(ctx, nc)
		r.Server = importer.NewClient(nc)
		if missing.enabled {
			return missing.run(ctx, &r.Selection, r.Server)
		}
		return r.Run(ctx)
	})

	c.Long = restoreHelp

	server.AddFlags(c.Flags(), "the account")
	c.Flags().StringVar(&r.As, "as", "", "restore the stream under this `NAME`")
	c.Flags().IntVar(&r.Replicas, "replicas", 0, "replicas of the streams (default: as they were)")
	c.Flags().Var(&r.Settings, "set", "change the configuration of the streams by `NAME=VALUE`, such as max_age=0; may be repeated")
	c.Flags().Uint64Var(&skip, "skip", 0, "leave out `N` sequences before the first new message of each stream (default: an estimate of the lost ones)")
	c.Flags().BoolVar(&r.ReplaceLost, "replace-lost", false, "also restore the streams whose only replica is lost, and leave working streams alone")
	c.Flags().BoolVar(&r.Partial, "partial", false, "restore what is intact of a corrupt stream, and list the missing sequences")
	missing.addFlags(c)
	return c
}

// repeatableFlags returns backup.Restore.ServerFlags and Flags: the flags of this command that a restore of other streams needs too.
func repeatableFlags(flags *pflag.FlagSet) (ofServer, others []string) {
	flags.Visit(func(f *pflag.Flag) {
		value := f.Value.String()
		word := "--" + f.Name + "=" + value
		if value == "true" && f.NoOptDefVal != "" {
			word = "--" + f.Name
		}

		switch f.Name {
		case "server":
			ofServer = append(ofServer, "--server="+loginInURL.ReplaceAllString(value, "$1"))
		case "context", "user", "creds", "nkey", "tlsca", "tlscert", "tlskey", "tlsfirst", "js-domain", "inbox-prefix":
			ofServer = append(ofServer, word)
		case "from", "key", "s3-region", "s3-credentials", "s3-virtual-hosted", "s3-single-writer", "s3-timeout", "replicas", "partial":
			others = append(others, word)
		case "s3-endpoint":
			others = append(others, "--s3-endpoint="+loginInURL.ReplaceAllString(value, "$1"))
		}
	})
	return ofServer, others
}

// loginInURL matches all of a list of URLs that may be a password, and the first scheme. One server of the list is enough.
var loginInURL = regexp.MustCompile(`(?s)^(\w+://)?.*@`)
