package sidebyside

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
)

// step is one action of a sequence: a client sends text, time passes, or a stream is restored.
type step struct {
	client int
	text   string
	wait   time.Duration
	// restore makes text the name of a stream that is replaced by a backup. With crosswise, each server gets that of the other.
	restore, crosswise bool
}

func (s step) String() string {
	if s.wait > 0 {
		return "wait " + s.wait.String()
	}
	if s.restore {
		return fmt.Sprintf("restore %s (crosswise: %t)", s.text, s.crosswise)
	}
	return strings.ReplaceAll(strings.TrimSpace(s.text), "\r\n", "\n    ")
}

// purges reports whether the step asks for a purge or a rollup. Schedules imply rollups.
func (s step) purges() bool {
	return strings.Contains(s.text, "STREAM.PURGE") || strings.Contains(s.text, "Nats-Rollup") || strings.Contains(s.text, "Nats-Schedule")
}

// gist summarizes the difference, without numbers.
func (s *sequence) gist() string {
	var lines []string
	for line := range strings.Lines(s.difference) {
		if line[0] == '-' || line[0] == '+' {
			lines = append(lines, digits.ReplaceAllString(line, ""))
		}
	}
	return strings.Join(lines, "")
}

var digits = regexp.MustCompile(`[\d\s\x{a0}]+`)

// triesMax bounds how often a sequence that fails is played again.
const triesMax = 120

// reduce leaves out steps of a sequence for as long as the servers still differ, and describes what is left.
func (p *pair) reduce(s *sequence) string {
	tries := 0
	for size := max(1, len(s.steps)/2); size > 0; size /= 2 {
		for from := 0; from < len(s.steps) && tries < triesMax; {
			tries++
			fewer := slices.Delete(slices.Clone(s.steps), from, min(from+size, len(s.steps)))
			if again := p.replay(s, fewer); again.gist() == s.gist() {
				s = again
			} else {
				from += size
			}
		}
	}
	return s.difference + "\n" + strings.Join(s.trace, "\n")
}

// replay takes steps of a sequence again, under another name.
func (p *pair) replay(of *sequence, steps []step) *sequence {
	s := p.newSequence()
	defer p.clear(s)
	s.leniency = of.leniency
	for _, next := range steps {
		if s.difference != "" {
			break
		}
		next.text = strings.ReplaceAll(next.text, of.name, s.name)
		s.take(next)
	}
	return s
}
