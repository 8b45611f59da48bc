package table

import (
	"fmt"
	"slices"
	"strings"

	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
)

// BuggifySites are the names of all sites in the server; see package buggify. Stored plans contain these names, so they do not change.
var BuggifySites = []string{
	// The log, message blocks and checkpoint files.
	"end-segment",        // the log begins a new segment early
	"fill-beside",        // the log writes zeros to its next segment beside an append
	"relocate-log",       // the log copies the entries out of its older segments
	"seal-block",         // a block is sealed before it is full
	"rewrite-block",      // a block is copied although it wastes no space
	"rewrite-checkpoint", // a checkpoint goes into a new file
	"close-files",        // a group's files are closed, as if descriptors were short
	"scrub-group",        // a group's files are verified right after its checkpoint

	// Replication and forwarding.
	"repeat-round",      // a round of ReadIndex is repeated as if it were lost
	"checkpoint-early",  // a group is checkpointed after few entries
	"revert-checkpoint", // a checkpoint is taken again as if it had failed
	"end-entry",         // a command begins a new log entry
	"pause-proposals",   // a leader waits before it proposes the next entry
	"postpone-entry",    // a committed entry is applied in a later step
	"quiesce-early",     // a group quiesces soon after its last entry
	"assume-heartbeats", // a route on which frames arrive counts as clogged
	"drop-append",       // a follower drops entries as if its disk were behind
	"stay-joint",        // a leader waits before it ends a joint configuration
	"repair-replica",    // a follower fetches its leader's files as if its own were damaged
	"small-pieces",      // a snapshot travels in small pieces
	"restart-snapshot",  // a follower asks for the manifest of a snapshot again, or gives the transfer up
	"unload-state",      // under a memory limit, even a small state is dropped before a snapshot is loaded
	"narrow-window",     // the window for forwarded publishes holds only a few
	"keep-few-copies",   // a forwarded publish waits until the earlier ones are answered
	"drain-leader",      // a server begins a failover although the leader stays, unless it has pull requests there
	"full-route",        // a message waits as if the route to its leader took no more
	"sweep-requests",    // the copies of requests are searched for abandoned ones
	"forget-results",    // the replicas drop the results of forwarded publishes

	// Consumers and deliveries.
	"refuse-delivery",       // a stream refuses a command of its dispatcher
	"congest-client",        // a client seems to be behind
	"delay-delivery-read",   // a message is not at hand when its delivery is due
	"ample-credit",          // credit is as large and lasts as long as after a slow commit
	"doubt-leader",          // the leader is not confirmed for a delivery on credit
	"lower-delivery-bounds", // the dispatcher searches, measures and proposes little at a time

	// MQTT and backups.
	"wrap-packet-ids",     // the packet ids of a session wrap around while deliveries are in flight
	"short-mqtt-commands", // a command of the MQTT sessions leaves most of its work to ticks
	"short-mqtt-runs",     // even a short queue of a session takes several sections of a checkpoint
	"slow-backups",        // a backup needs many slices to record the consumers
}

// faultlikeSites can cost an election or an answer, which the checkers of a plan without faults do not tolerate.
var faultlikeSites = []string{"repair-replica", "drop-append", "forget-results"}

// drawBuggify returns the sites that a plan switches on.
func drawBuggify(p *plan.Plan, options plan.Options) (sites []string) {
	switch {
	case options.Buggify == "none":
		return nil
	case p.TakenOver() && (options.Buggify == "" || options.Scenario == ""):
		return nil // its checker measures the pace of production servers
	case options.Buggify == "all":
		return slices.Clone(BuggifySites)
	case options.Buggify != "":
		return strings.Split(options.Buggify, ",")
	case !options.Swarm || options.Plant != "" || options.Profile == "hour":
		return nil
	}

	// Each site has a draw of its own, so a new site changes only the seeds that switch it on.
	key := keyed.Key(p.Seed)
	perMille := keyed.Pick[uint64](key.Rand("buggify"), 0, 100, 200, 300)
	var favoured []string
	for _, row := range Of(p) {
		favoured = append(favoured, row.Buggify...)
	}
	for _, site := range BuggifySites {
		chance := perMille
		if slices.Contains(favoured, site) {
			chance *= 3
		}
		if p.Faultless() && slices.Contains(faultlikeSites, site) {
			continue
		}
		if key.Chance(chance, "buggify "+site) {
			sites = append(sites, site)
		}
	}
	return sites
}

func validateBuggify(p *plan.Plan) error {
	for _, site := range p.Buggify {
		if !slices.Contains(BuggifySites, site) {
			return fmt.Errorf("%w: there is no buggify site %q; the sites are %s", plan.ErrInvalid, site, strings.Join(BuggifySites, ", "))
		}
	}
	return nil
}
