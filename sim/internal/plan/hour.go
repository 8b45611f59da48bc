package plan

// hour is the profile that spreads a run over a virtual hour. Groups quiesce between its bursts of activity, and slow timers fire: pings
// of clients, duplicate windows, scrubbing. Seeds use it only on request, because each run takes seconds.
const hour = "hour"

// hourBursts is the number of pieces into which the profile cuts a plan.
const hourBursts = 12

// stretch inserts idle time into a plan until it lasts an hour, and sets the timing of Raft to that of production.
func (g *generator) stretch() {
	burst, idle := g.HealMillis/hourBursts+1, (HealMillisMax-g.HealMillis)/hourBursts
	// What comes after the healing belongs to the last burst; it would otherwise lie beyond the end of the run.
	delay := func(at int64) int64 { return min(at/burst, hourBursts-1) * idle }
	for i := range g.Ops {
		g.Ops[i].AtMillis += delay(g.Ops[i].AtMillis)
	}
	for i := range g.Faults {
		g.Faults[i].AtMillis += delay(g.Faults[i].AtMillis)
	}
	g.HealMillis = HealMillisMax
	g.Cluster.TickMillis, g.Cluster.ElectionTicks = 100, 10
}
