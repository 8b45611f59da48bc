package oracle_test

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"weir/model/jsapi"
	"weir/model/rules"
	"weir/model/stream"
	"weir/spec/oracle"
)

// TestInputsAgreeWithOracle is TestMachineAgreesWithOracle for writes with the header Weir-Once. Some streams have a version in which
// the header means nothing.
func TestInputsAgreeWithOracle(t *testing.T) {
	rapid.Check(sampled(t), short(func(t *rapid.T) *machineRun {
		r := oneOf(t, "kind", startMachine, startMachine, startCounters)(t)
		r.raiseTo(oneOf(t, "version", rules.Latest, rules.Latest, rules.Latest, rules.V16))
		r.namesInputs, r.often = true, slices.Repeat([]string{"publish", "publish", "batch"}, 12)
		return r
	}))
}

// The scale lowers other bounds too, at which the oracle does not divide its work. So these runs only publish and restart.
func TestForgettingInputsAgreesWithOracle(t *testing.T) {
	rapid.Check(sampled(t), func(t *rapid.T) {
		r := newMachineRun(t, &jsapi.StreamConfig{Name: "S", Subjects: []string{"S.>"}, AllowAtomic: true})
		r.namesInputs, r.scale = true, 15
		r.machine = r.birth()
		r.oracle.InputLimit, _ = stream.OnceBounds(r.scale)
		r.raiseTo(rules.Latest)

		for range 30 {
			d := r.withInputs(oracle.Draft{})
			r.publishMessage(d.Subject, d.Header, "")
			r.flush()
			oneOf(t, "then", func() {}, func() {}, func() {}, r.checkpoint, r.restart)()
		}
	})
}

// withInputs lets most messages name a few of few inputs, if the run has any. Their timestamps and sequences do not rise together, as
// after a stream was created anew or a clock was set back.
func (r *machineRun) withInputs(d oracle.Draft) oracle.Draft {
	if !r.namesInputs {
		return d
	}
	d.Subject = oneOf(r.t, "output", "S.a", "S.a", "S.a", "S.a", "S.b")
	header := strings.TrimSuffix(d.Header, "\r\n")
	if header == "" || oneOf(r.t, "only inputs", true, false) {
		header = "NATS/1.0\r\n"
		if r.config.AllowMsgCounter {
			header += "Nats-Incr: 1\r\n"
		}
	}

	for range oneOf(r.t, "inputs", 1, 1, 1, 1, 2, 0) {
		value := fmt.Sprintf("$JS.ACK.%sIN.%s.%d.%d.%[3]d.%[5]d.0%s",
			oneOf(r.t, "domain", "", "", "hub.account."), oneOf(r.t, "consumer", "c", "c", "c", "d"), r.index+1,
			rapid.IntRange(1, 3).Draw(r.t, "sequence"), rapid.IntRange(1, 2).Draw(r.t, "timestamp"),
			oneOf(r.t, "label", "", "", "", " ", " a", " a b", " "+strings.Repeat("a", 64)))
		if rapid.IntRange(0, 30).Draw(r.t, "malformed") == 17 {
			value = oneOf(r.t, "value", "", "_INBOX.a", "$JS.ACK.IN.c.1.x.1.1.0", value+" "+strings.Repeat("a", 65))
		}
		header += "Weir-Once: " + value + "\r\n"
	}
	if rapid.IntRange(0, 15).Draw(r.t, "imported") == 7 {
		header += "Nats-Request-Info: {\"acc\":\"B\"}\r\n"
	}
	d.Header = header + "\r\n"
	return d
}

// invalidReason matches the part of an error that a server may word as it likes.
var invalidReason = regexp.MustCompile(`invalid Weir-Once: (?:[^"\\]|\\.)*`)

func withoutReasons(answer string) string { return invalidReason.ReplaceAllString(answer, "") }
