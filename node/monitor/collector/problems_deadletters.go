package collector

import (
	"fmt"
	"slices"

	"github.com/dustin/go-humanize/english"

	"weir/model/consumer"
	"weir/model/subject"
	"weir/node/monitor"
)

// checkDeadLetters reports the dead letters that no program is going to read.
func (d *diagnosis) checkDeadLetters(g *Group) {
	var readers [][]string
	for _, letters := range g.Stream.DeadLetters() {
		if letters.Msgs == 0 {
			continue
		}
		if readers == nil {
			readers = d.readersOf(g)
		}
		if slices.ContainsFunc(readers, func(filters []string) bool { return subject.Selected(letters.Subject, filters) }) {
			continue
		}

		// The command finds dead letters by the subjects that the consumers have now.
		list := "weir dead-letters list"
		inUse := func(c *consumer.State) bool { return c.Config().DeadLetterSubject() == letters.Subject }
		if !slices.ContainsFunc(g.Stream.Consumers(), inUse) {
			list += " --dead-letter-subject " + monitor.ShellWord(letters.Subject)
		}

		remedy := monitor.ProblemDeadLetters.Remedy()
		if config := g.Stream.Config(); config.Sealed || config.DenyDelete && config.DenyPurge {
			remedy = "Find out why these messages have failed. The stream allows neither a retry nor a purge, so create a consumer for the " +
				"subject, and have it handle the dead letters. See weir help consumers."
		}

		oldest, _ := g.Stream.NextBySubject(letters.Subject, 1)
		d.add(monitor.Problem{
			Kind: monitor.ProblemDeadLetters, Account: g.Entry.Account, Stream: g.Entry.Name, Item: letters.Subject, Since: d.ago(d.age(oldest.Time)),
			What: fmt.Sprintf("the stream has %s on %s, which no consumer or source selects",
				english.Plural(int(letters.Msgs), "dead letter", ""), letters.Subject),
			Remedy:  remedy,
			Command: monitor.ShellCommand(list, g.Entry.Name),
		})
	}
}

// readersOf returns the filters of each consumer of a stream, and of each source that copies from it. A source in another account or
// domain has a consumer. A mirror does not count, because it is usually a spare copy that nobody reads.
func (d *diagnosis) readersOf(g *Group) (readers [][]string) {
	for _, c := range g.Stream.Consumers() {
		readers = append(readers, c.Filters())
	}
	for _, copier := range d.env.Catalog().Copiers(g.Entry.Account, g.Entry.Name) {
		for _, source := range copier.Config.Sources {
			if source.Name == g.Entry.Name && source.External == nil {
				readers = append(readers, source.Filters())
			}
		}
	}
	return readers
}

// refusedDeadLetters describes the failed messages of a consumer whose dead letters the stream did not take.
func (d *diagnosis) refusedDeadLetters(failed consumer.Tally) *monitor.Problem {
	return &monitor.Problem{
		Kind: monitor.ProblemUnacknowledged, Item: "dead_letter_refused", Since: d.ago(d.age(failed.Last)),
		What: fmt.Sprintf("the consumer has given up %s without a dead letter, so the stream keeps only the originals",
			english.Plural(int(failed.Messages), "message", "")),
		Remedy: "Make room for dead letters: raise the stream's max_msgs_per_subject, max_msgs or max_bytes. An interest stream also needs a " +
			"consumer for the dead-letter subject. See weir help consumers for how to deliver the originals again.",
	}
}
