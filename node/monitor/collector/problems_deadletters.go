package collector

import (
	"fmt"
	"slices"

	"github.com/dustin/go-humanize/english"

	"weir/model/consumer"
	"weir/model/jsapi"
	"weir/model/subject"
	"weir/node/monitor"
)

// checkDeadLetters reports the dead letters that no program is going to read.
func (d *diagnosis) checkDeadLetters(g *Group) {
	stored := slices.DeleteFunc(g.Stream.DeadLetters(), func(letters jsapi.SubjectCount) bool { return letters.Msgs == 0 })
	if len(stored) == 0 {
		return
	}

	// Each of thousands of consumers may have a subject of its own, so no subject is compared with every consumer.
	read, inUse := d.filtersOfReaders(g), map[string]bool{}
	for _, c := range g.Stream.Consumers() {
		inUse[c.Config().DeadLetterSubject()] = true
	}

	for _, letters := range stored {
		if read.Matches([]byte(letters.Subject)) {
			continue
		}

		// The command finds dead letters by the subjects that the consumers have now.
		list := "weir dead-letters list"
		if !inUse[letters.Subject] {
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

// filtersOfReaders returns the filters of the consumers of a stream, and of the sources that copy from it. A source in another account or
// domain has a consumer. A mirror does not count, because it is usually a spare copy that nobody reads.
func (d *diagnosis) filtersOfReaders(g *Group) *subject.Patterns {
	var all []string
	add := func(filters []string) {
		if len(filters) == 0 {
			all = append(all, ">")
		}
		all = append(all, filters...)
	}

	for _, c := range g.Stream.Consumers() {
		add(c.Filters())
	}
	for _, copier := range d.env.Catalog().Copiers(g.Entry.Account, g.Entry.Name) {
		for _, source := range copier.Config.Sources {
			if source.Name == g.Entry.Name && source.External == nil {
				add(source.Filters())
			}
		}
	}
	return subject.NewPatterns(all)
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
