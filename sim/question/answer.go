package question

import "time"

// Answer is what the clients of a question have experienced in one run.
type Answer struct {
	// Began is the virtual time at which the question's clock stood at 0. It is 0 during the set-up.
	Began time.Duration
	// Figures has the same measures in every run, for each entry of Clients. It is nil if the run failed before the streams were read back.
	Figures [][]Figure
	// Misses are the expectations that the figures do not meet.
	Misses []Miss
	// Aimed says that requests were timed to meet the faults, so the figures are possible but not typical.
	Aimed bool
	// Struck counts the faults that found a target, and Met those among them that met a request or the work on a message.
	Struck, Met int
	// Timeline is in no particular order.
	Timeline []Moment
	// Calls are the requests and deliveries of all clients, for the explorer.
	Calls []Call
	// Notes say what limits the meaning of the figures, such as a fault that found no target. Equal causes have equal texts in all runs.
	Notes []string
}

// Call is a request of a client, or its wait for a delivery, by the question's clock.
type Call struct {
	// Client is a ConnectionName.
	Client, What string
	From, To     time.Duration
	Failed       bool
}

// The names of the figures.
const (
	Acknowledged       = "acknowledged"
	Answered           = "answered"
	Received           = "received"
	UsualLatency       = "usual latency"
	LongestStall       = "longest stall"
	SlowestMessage     = "slowest message"
	Errors             = "errors"
	Duplicates         = "duplicates"
	Lost               = "lost"
	StaleReads         = "stale reads"
	GivenUp            = "given up"
	StoredDespiteError = "stored despite an error"
	RemovedByLimit     = "removed by a limit"
	Overwritten        = "overwritten or expired"
	DroppedUnwanted    = "dropped without a consumer"
	OutOfOrder         = "out of order"
	MissedByLimit      = "missed because of a limit"
	MissedByMaxDeliver = "missed because of max_deliver"
	StillWaiting       = "still waiting"
)

// Figure is one measure of a client. More is worse, unless it is Work.
type Figure struct {
	Name  string
	Value int64
	// Time says that the value is in nanoseconds, Work that it counts successes, and Rare that it is worth showing only if it is not 0.
	Time, Work, Rare bool
	// AtLeast says that the end of the run has cut off a wait, so the value is only a lower bound.
	AtLeast bool
}

// Moment is a line of a timeline, by the question's clock.
type Moment struct {
	At        time.Duration
	Who, What string
	// Routine marks what a long timeline may leave out.
	Routine bool
}

// Rounded returns a time with about three digits.
func Rounded(d time.Duration) time.Duration {
	unit := time.Microsecond
	for d >= 1000*unit {
		unit *= 10
	}
	return d.Round(unit)
}
