package main

import "github.com/spf13/cobra"

// These commands would start processes and send them signals, which Windows does not have.

func localClusterCommands() []*cobra.Command { return nil }

func applicationCommands() []*cobra.Command { return nil }

func testbedCommands() []*cobra.Command { return nil }

func maintainerCommands() []*cobra.Command { return nil }
