// Package effort measures what one command of an MQTT table does, so that no command stalls its replica.
package effort

import "weir/model/cost"

// Meter is shared by all parts of a table. The table resets Work and Steps at the end of each command.
type Meter struct {
	// Work is what the command has cost. Replicas may differ in it, so no rule depends on it.
	Work cost.Work
	// Steps counts the messages and subscriptions that the command has visited. It decides where a command stops, so it is part of the rules.
	Steps, StepsMax int
}

// Spent reports whether the command has to leave to later Ticks what can wait.
func (m *Meter) Spent() bool { return m.Steps >= m.StepsMax }
