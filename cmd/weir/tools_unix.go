//go:build unix

package main

import "github.com/spf13/cobra"

// The commands of this file start processes and send them signals.

func localClusterCommands() []*cobra.Command { return []*cobra.Command{clusterCommand()} }

func applicationCommands() []*cobra.Command { return []*cobra.Command{testCommand()} }

func testbedCommands() []*cobra.Command { return []*cobra.Command{tortureCommand(), benchCommand()} }

func maintainerCommands() []*cobra.Command { return []*cobra.Command{drillCommand()} }
