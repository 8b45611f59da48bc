// Package schema gives Weir's commands the parts of plans that they need, because they cannot import sim/internal/plan, which declares
// and documents these parts. The package is private, and may change in any release.
package schema

import (
	"slices"

	"weir/sim/internal/plan"
	"weir/sim/internal/table"
)

// The parts of a plan.
type (
	// Cluster has the settings of Raft and of the routes between servers.
	Cluster = plan.Cluster
	// Consumer is a consumer that the clients create.
	Consumer = plan.Consumer
	// Disk says how the simulated disks behave.
	Disk = plan.Disk
	// Fault is one injected fault.
	Fault = plan.Fault
	// Net says how the connections of clients behave.
	Net = plan.Net
	// Node has the settings of each server.
	Node = plan.Node
	// Op is one operation of a client.
	Op = plan.Op
	// Stream is a stream that the clients create.
	Stream = plan.Stream
)

const (
	// Version is the version of the encoding of plans.
	Version = plan.Version
	// NodesMax bounds the servers of a plan.
	NodesMax = plan.NodesMax
	// OpPub is the kind of operation that publishes a message.
	OpPub = plan.OpPub
)

// The kinds of faults.
const (
	FaultBlind     = plan.FaultBlind
	FaultClock     = plan.FaultClock
	FaultCrash     = plan.FaultCrash
	FaultError     = plan.FaultError
	FaultGray      = plan.FaultGray
	FaultInstall   = plan.FaultInstall
	FaultJoin      = plan.FaultJoin
	FaultLeave     = plan.FaultLeave
	FaultLie       = plan.FaultLie
	FaultLoss      = plan.FaultLoss
	FaultMemory    = plan.FaultMemory
	FaultNoSpace   = plan.FaultNoSpace
	FaultPartition = plan.FaultPartition
	FaultPause     = plan.FaultPause
	FaultRelease   = plan.FaultRelease
	FaultReset     = plan.FaultReset
	FaultRestore   = plan.FaultRestore
	FaultRot       = plan.FaultRot
	FaultSessions  = plan.FaultSessions
	FaultSlow      = plan.FaultSlow
	FaultStop      = plan.FaultStop
	FaultStray     = plan.FaultStray
	FaultSuspend   = plan.FaultSuspend
	FaultWipe      = plan.FaultWipe
)

// Decode reads a plan and checks that it can be run.
func Decode(data []byte) (*plan.Plan, error) { return table.Decode(data) }

// Profiles returns the names that Options.Profile takes for a number of servers.
func Profiles(nodes int) []string { return plan.Profiles(nodes) }

// Scenarios returns the names that Options.Scenario takes.
func Scenarios() []string { return table.Names(table.Rows) }

// ScenariosOf returns the names of the scenarios that a plan has.
func ScenariosOf(p *plan.Plan) []string { return table.Names(table.Of(p)) }

// BuggifySites returns the names that Options.Buggify and Plan.Buggify take.
func BuggifySites() []string { return slices.Clone(table.BuggifySites) }
