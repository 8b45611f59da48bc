package main

import (
	"github.com/spf13/cobra"

	"weir/cmd/internal/rescue"
	"weir/node/admin/connect"
	"weir/node/admin/terminal"
)

const rescueHelp = `Lists what has lost its majority, and what a rescue can lose. If you agree, it gives up the missing servers for good, and lets the
catalog and the streams continue from their surviving replicas. It exits with 1 if you decline, or if anything is refused.
If the missing servers can come back with their data, start them instead. The command needs a user of the system account.
A "yes" that is piped into the command starts the rescue, as --yes does. "weir help lost-majority" has the steps.

A program in the system account can send the same requests to any surviving server:

  $JS.API.META.RESCUE.PLAN  lists the missing servers and the impaired streams, and changes nothing. Send {"offset": N} with the "next" of
                            an answer to get the next page. If the last page has "disagreeing", a missing server may still be running.
  $JS.API.META.RESCUE       with {"quorum_needed": 1} rescues the catalog, and removes all unreachable servers. With "account" and "stream"
                            as well, it rescues one stream whose missing servers have been removed or replaced.

quorum_needed may be from 1 to a majority of the former voters, plus the "standbys" of the plan. If fewer are reachable, the request is
refused with error 10224. A rescue can take up to 40 seconds.`

func rescueCommand() *cobra.Command {
	var server connect.Settings
	var r rescue.Rescue
	c := &cobra.Command{
		Use:   "rescue",
		Short: "Continue without servers that are lost for good, after a majority is gone",
		Long:  rescueHelp,
		Args:  cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			nc, err := server.Connect("weir rescue")
			if err != nil {
				return err
			}
			defer nc.Close()

			r.Cluster, r.In, r.Out = rescue.NewClient(nc, terminal.Stderr), c.InOrStdin(), terminal.Stdout
			return r.Run(c.Context())
		},
	}
	server.AddFlags(c.Flags(), "the system account")
	c.Flags().BoolVar(&r.Yes, "yes", false, "do not ask before the missing servers are given up")
	return c
}
