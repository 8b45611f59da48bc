package modelcheck

import (
	"slices"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/rules"
)

// entry stands for an entry of the log.
type entry struct {
	term uint64
	// commands identifies the proposals in the entry, one bit each. It is 0 for empty entries and membership changes.
	commands uint64
}

// commandsOf returns the proposals in the data of an entry.
func commandsOf(data []byte) (commands uint64) {
	reader, err := command.Read(data)
	for c := (command.Command{}); err == nil && reader.Next(&c); {
		commands |= 1 << c.Payload[0]
	}
	return commands
}

// ledger is a state machine that lists the entries that it has applied. Checkpoints copy the list, so it has no sections.
type ledger struct{ entries []entry }

// Apply implements replica.Machine. The server fills in the term.
func (l *ledger) Apply(_ uint64, data []byte, _ *effect.List) {
	l.entries = append(slices.Clip(l.entries), entry{commands: commandsOf(data)})
}

func (l *ledger) Applied() uint64                                   { return uint64(len(l.entries)) }
func (l *ledger) Applying() string                                  { return "" }
func (l *ledger) Version() rules.Version                            { return rules.Base }
func (l *ledger) LastTime() int64                                   { return 0 }
func (l *ledger) Deadline() int64                                   { return 0 }
func (l *ledger) Digest() uint64                                    { return 0 }
func (l *ledger) DirtySections(dst []uint64) []uint64               { return dst }
func (l *ledger) AppendSection(dst []byte, _ uint64) ([]byte, bool) { return dst, false }
func (l *ledger) MarkClean()                                        {}
func (l *ledger) MarkDirty([]uint64)                                {}
func (l *ledger) RestoreSection(uint64, []byte) error               { return nil }
func (l *ledger) Restored() error                                   { return nil }
