//go:build unix

package apptest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"weir/disk/textfile"
	"weir/sim/internal/testcluster"
)

// What a fault can do.
const (
	lose  = "lose"
	crash = "crash"
	hold  = "hold"
)

// Faults are the names of all faults.
var Faults = []string{lose, crash, hold}

var (
	faultKinds   = map[string]testcluster.Kind{lose: testcluster.Disconnect, crash: testcluster.Crash, hold: testcluster.Stall}
	messageKinds = map[string]testcluster.Message{
		"request": testcluster.Request, "answer": testcluster.Answer, "delivery": testcluster.Delivery, "ack": testcluster.Ack,
	}
)

// fault is an entry of a replay file. Users keep those files as regression tests, so later releases must read them.
type fault struct {
	Do      string `json:"do"`
	Message string `json:"message"`
	// Operation is a value of Aim.Operation.
	Operation string `json:"operation"`
	Process   string `json:"process"`
	// Nth counts from 1, and from the preceding fault if there is one.
	Nth int `json:"nth"`
	// After lets the message of a crash arrive first.
	After bool `json:"after,omitempty"`
	// A hold lasts for Seconds, or until others have written to its subject as often as Overtaken says, unless that is 0.
	Seconds   float64 `json:"seconds,omitempty"`
	Overtaken int     `json:"overtaken,omitempty"`
}

func (f fault) verb() string {
	verb, _, _ := strings.Cut(f.Operation, " ")
	return verb
}

func (f fault) duration() time.Duration { return time.Duration(f.Seconds * float64(time.Second)) }

// words describes the fault. later says that another fault precedes it.
func (f fault) words(later bool) string {
	nth, who := humanize.Ordinal(f.Nth), f.Process
	if later && f.Nth == 1 {
		nth = "next"
	}
	if who == testName {
		who = "the test"
	}
	message := func(owner string) string {
		text := fmt.Sprintf("%s %s %q", owner, nth, f.Operation)
		if f.Message == "answer" && f.verb() != "reply" {
			return "the answer to " + text
		}
		return text
	}

	switch {
	case f.Do == crash && f.After:
		return fmt.Sprintf("kill %s just after %s arrives", who, message("its"))
	case f.Do == crash:
		return fmt.Sprintf("kill %s just before %s arrives", who, message("its"))
	case f.Do == lose:
		return fmt.Sprintf("lose %s of %s", message("the"), who)
	case f.Overtaken == 0:
		return fmt.Sprintf("hold %s of %s for %v", message("the"), who, f.duration())
	case f.Overtaken == 1:
		return fmt.Sprintf("hold %s of %s until another connection has written there", message("the"), who)
	case f.Overtaken == 2:
		return fmt.Sprintf("hold %s of %s until others have written there twice", message("the"), who)
	}
	return fmt.Sprintf("hold %s of %s until others have written there %d times", message("the"), who, f.Overtaken)
}

// check returns an error unless the fault can happen to one of the processes.
func (f fault) check(processes []string) error {
	const secondsMax = 24 * 60 * 60
	switch {
	case !slices.Contains(Faults, f.Do):
		return fmt.Errorf(`"do" is %q, but must be one of %s`, f.Do, strings.Join(Faults, ", "))
	case messageKinds[f.Message] == 0:
		return fmt.Errorf(`"message" is %q, but must be request, answer, delivery or ack`, f.Message)
	case f.Operation == "" || f.Nth < 1:
		return errors.New(`it needs an "operation", and an "nth" of at least 1`)
	case !slices.Contains(processes, f.Process):
		return fmt.Errorf("there is no process %q; give the same --service flags as when the file was saved", f.Process)
	case f.Do == crash && f.Process == testName:
		return errors.New("only a service can crash")
	case f.Do == hold && (f.Seconds <= 0 || f.Seconds > secondsMax || f.Overtaken < 0):
		return fmt.Errorf(`a hold needs "seconds" between 0 and %d, and "overtaken" cannot be negative`, secondsMax)
	case f.Do != hold && (f.Seconds != 0 || f.Overtaken != 0), f.Do != crash && f.After:
		return errors.New(`only a hold has "seconds" and "overtaken", and only a crash has "after"`)
	}
	return nil
}

// faults are those of one run, in the order in which they strike. The search calls them a case.
type faults []fault

// String describes the faults in one sentence.
func (c faults) String() string {
	var parts []string
	for i, f := range c {
		parts = append(parts, f.words(i > 0))
	}
	return strings.Join(parts, ", then ")
}

func (c faults) last() fault { return c[len(c)-1] }

func (c faults) schedule() (s testcluster.Schedule) {
	for i, f := range c {
		aim := testcluster.Aim{
			Message: messageKinds[f.Message], Operation: f.Operation, Client: f.Process, Next: i > 0, Skip: f.Nth - 1,
			Lasts: f.duration(), Overtaken: f.Overtaken,
		}
		if f.After {
			aim.Delay = time.Microsecond
		}
		s = append(s, testcluster.Fault{Kind: faultKinds[f.Do], Aim: aim})
	}
	return s
}

// encode returns the text of a replay file.
func (c faults) encode() []byte {
	text, _ := json.MarshalIndent(c, "", "  ") // it has only texts and finite numbers
	return append(text, '\n')
}

// readFaults reads a replay file for a test with the named processes.
func readFaults(file string, processes []string) (c faults, err error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	decoder := json.NewDecoder(bytes.NewReader(textfile.Decode(text)))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&c); err != nil {
		return nil, fmt.Errorf("%s is not a list of faults as weir test saves it: %w", file, err)
	}
	if len(c) == 0 || decoder.More() {
		return nil, fmt.Errorf("%s must have one list, with at least one fault", file)
	}
	for i, f := range c {
		if err := f.check(processes); err != nil {
			return nil, fmt.Errorf("%s: fault %d: %w", file, i+1, err)
		}
	}
	return c, nil
}
