// Package scenario defines what a scenario of the simulator is (Row), the run that it is part of (Env), and what its clients can do
// (Client). The scenarios themselves are below sim/internal/scenarios, where the package receipts is a small, complete example.
//
// # Adding a scenario
//
//  1. Write a Row and a story in a new package, sim/internal/scenarios/NAME. Scenarios share the servers, so choose names for streams and
//     subjects that no other scenario uses.
//  2. Add the row to sim/internal/table/table.go, at the end of its group. The gate then runs at least one seed of it.
//  3. Describe the scenario in one line of docs/internals/scenarios.md, from which "weir sim --list-scenarios" takes its text.
//  4. Run "weir sim --scenario NAME --seeds 20 --twice", and again with "--nodes 3". A run that passes does not show that your checker was
//     reached, so invert its condition once, and expect a failure with your class.
//  5. Plant a bug that the scenario must catch, as package sim/plants describes.
//
// # The row
//
// Row.Draw makes the random choices before the run. It puts parameters into Draw.Values and steps into Draw.Script, which are saved with
// the plan, so do not add a field to Plan. Shrinking removes steps, so a story must work with any subset of them. If you need the types of
// plans, import sim/internal/plan.
//
// # The story
//
// The story is the function that takes the steps of a scenario from top to bottom. It runs as a task, a coroutine that waits in virtual
// time, and the interfaces Requests and Tasks have the calls that wait. Only one task runs at a time, so tasks share variables without
// locks. A seed must always give the same run, so use no go statement, channel, real clock or math/rand, and do not range over a map.
// The handler of deliveries is not a task, so it panics if it waits, and it must copy any bytes that it keeps.
//
// A story has three virtual minutes to return once the faults and the other clients have ended. Otherwise the run fails with
// "no-progress". The usual cause is a mistake in a request, which Ensure then repeats for ever. Send that request with Insist, and pass
// the payload of its answer to Wrong. If a story panics, "weir sim --panic" prints its stack.
//
// # The checker
//
// Wrong fails the run, with a class of your choice. A checker may report only what no correct server does under any of the seed's faults,
// so it has to allow for these cases:
//
//   - A request that has timed out, or has failed with a temporary error, may still take effect, even after later requests. So repeat only
//     requests that may take effect twice, such as a read, or a publish with Nats-Expected-Last-Sequence.
//   - Faults destroy disks. In a cluster, a stream survives that if it has Plan.SafeReplicas replicas. A single server cannot repair
//     corrupt data, so report nothing if Client.Rotten is true.
//   - The servers' clocks jump, so a TTL, an ack wait or a duplicate window can end early or late. plan.ClocksOf gives the bounds.
//
// Explain anything else that the checker accepts in a comment beside it. If a server could avoid the anomaly, fix the server, or list the
// anomaly in docs/limitations.md. Excuse a single request, never a run: Client.Disturbed says whether a fault has touched the request that
// has just ended. Give the excuse a name and a reason in package excuse, and count it with Client.Excuse.
//
// # Scenarios that check progress
//
// A checker of progress, such as "every publish is answered within a second", has to know everything that goes wrong in the run. So its row
// sets Alone, and the scenario gets healthy servers to itself and injects its own faults. Such a row also sets UnderFaults, which adds
// random faults to two in five of its seeds. The scenario decides when these begin, by calling Env.BeginFaults, or the method UnderFaults
// of package sites. It must be able to go on after the findings that UnderFaults.Progress lists, because they are then dropped.
package scenario
