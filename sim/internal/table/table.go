// Package table lists the scenarios of the simulator, and decides which of them a seed draws.
package table

import (
	"weir/sim/internal/aimed"
	"weir/sim/internal/causes"
	"weir/sim/internal/clocksteps"
	"weir/sim/internal/devices"
	"weir/sim/internal/disks"
	"weir/sim/internal/graph"
	"weir/sim/internal/handovers"
	"weir/sim/internal/lastvalue"
	"weir/sim/internal/outsiders"
	"weir/sim/internal/overload"
	"weir/sim/internal/queuegroups"
	"weir/sim/internal/reload"
	"weir/sim/internal/scenario"
	"weir/sim/internal/silence"
	"weir/sim/internal/slowread"
	"weir/sim/internal/stuck"
	"weir/sim/internal/thincopy"
	"weir/sim/internal/thinroutes"
	"weir/sim/internal/uploads"
	"weir/sim/internal/volumes"
	"weir/sim/internal/workers"
)

// Rows are the scenarios, in the order in which they are drawn and started.
var Rows = []*scenario.Row{
	// They replace the faults, and most rows exclude them.
	&scenario.GrowthRow,
	&scenario.BlackoutRow,

	// With fields of their own in the plan.
	&scenario.QueuesRow,
	&scenario.BatchesRow,
	&scenario.SingleClientRow,
	&scenario.TTLRow,
	&scenario.MoveRow,
	&scenario.SchedulesRow,
	&scenario.CountersRow,
	&scenario.JobsRow,
	&scenario.BackupRow,
	&scenario.RandomConfigRow,
	&scenario.PipelineRow,
	&scenario.BoundsRow,
	&scenario.PubSubRow,
	&scenario.SourcingRow,
	&scenario.ObjectsRow,
	&devices.Row,
	&graph.Row,
	&scenario.AsyncRow,
	&scenario.LazySyncRow, // replaces the faults that the rows above have added
	&scenario.QuietRow,    // aims at one of the faults
	&scenario.RoundTripRow,
	&scenario.LastByteRow,

	// Beside the operations and faults of a seed. A new row comes last, so that it changes no seed that does not draw it.
	&reload.Row,
	&scenario.SparseRow,
	&devices.SessionsRow,
	&scenario.ReadersRow,
	&aimed.ClocksRow,
	&aimed.LeadersRow,
	&scenario.SlowClientsRow,
	&scenario.PoisonRow,
	&devices.MailboxesRow,
	&scenario.ManyStreamsRow,
	&scenario.FanoutRow,
	&scenario.OperatorRow,

	// Alone in their run, by name.
	&clocksteps.Row,
	&disks.Row,
	&outsiders.ForeignRow,
	&outsiders.RescueRow,
	&handovers.Row,
	&lastvalue.Row,
	&queuegroups.Row,
	&silence.Row,
	&thinroutes.Row,
	&uploads.Row,
	&volumes.Row,
	&workers.Row,
	&slowread.Row,
	&thincopy.Row,
	&stuck.Row,
	&causes.Row,
	&overload.Row,
	&disks.RotRow,
}
