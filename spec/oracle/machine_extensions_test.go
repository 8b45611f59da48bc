package oracle_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"weir/model/command"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/spec/oracle"
)

// TestExtensionsAgreeWithOracle is TestMachineAgreesWithOracle for consumers with dead letters, order per subject and NAK back-off.
func TestExtensionsAgreeWithOracle(t *testing.T) { rapid.Check(sampled(t), short(startExtensions)) }

func startExtensions(t *rapid.T) *machineRun {
	config := drawConfig(t)
	if oneOf(t, "roomy", true, true, false) {
		config.MaxMsgs, config.MaxBytes, config.MaxMsgsPerSubject, config.DiscardNewPerSubject = -1, -1, -1, false
	}
	r := newMachineRun(t, config)
	r.extended = true
	r.often = slices.Repeat([]string{"deliver", "ack", "ack", "dead letters", "publish", "consumer"}, 8)
	r.often = append(r.often, "retry", "retry", "retry", "retry")
	r.putConsumer()
	return r
}

// termReasons are what workers say with a Term. The last is cut inside a character.
var termReasons = []string{"", "why", "two\r\nNats-Rollup: all", strings.Repeat("€", 400)}

// drawExtensions adds options to the metadata of a consumer.
func (r *machineRun) drawExtensions(c *jsapi.ConsumerConfig) {
	c.AckPolicy = jsapi.AckExplicit
	c.Metadata = map[string]string{}
	for _, key := range c.PossibleSwitches(rules.Latest) {
		c.Metadata[key] = fmt.Sprint(oneOf(r.t, key, true, true, false))
	}
	if to := oneOf(r.t, "dead letters", "S.dead.letter", "S.c.b", ""); to != "" {
		c.Metadata[jsapi.MetadataDeadLetter] = to
		if len(c.Filters()) == 0 {
			c.FilterSubject = "S.*"
		}
	}
}

// deadLetters proposes the dead letters that are due, as a leader does. Something else may happen while it reads the messages, and
// a second leader may propose them again.
func (r *machineRun) deadLetters() {
	r.flush()
	var commands []command.Command
	for _, f := range r.machine.FailedMessages(r.now, oneOf(r.t, "limit", 100, 1)) {
		m := r.oracle.Get(f.Seq)
		commands = append(commands, command.Command{
			Kind: command.DeadLetter, Consumer: f.Consumer, StreamSeq: f.Seq, Header: []byte(m.Header), Payload: []byte(m.Payload),
		})
	}
	if len(commands) > 0 {
		oneOf(r.t, "meanwhile", r.flush, r.flush, r.flush, r.ack, r.delete, r.deleteConsumer)()
	}
	for _, c := range slices.Repeat(commands, oneOf(r.t, "leaders", 1, 2)) {
		want := text(jsapi.CodeConsumerNotFound.Err(), "")
		if consumer := r.oracle.Consumer(r.nameOf(c.Consumer)); consumer != nil {
			want = fmt.Sprint("stored ", consumer.DeadLetter(r.now, c.StreamSeq))
		}
		r.do(c, fmt.Sprintf("dead letter of %d at %s", c.StreamSeq, r.nameOf(c.Consumer)), want)
	}
}

// retry proposes to replace a message by a retry, perhaps twice. The state machine does not ask whether the message is a dead letter.
func (r *machineRun) retry() {
	r.flush()
	if len(r.oracle.Messages) == 0 || r.config.Mirror != nil {
		return
	}
	letter := rapid.SampledFrom(r.oracle.Messages).Draw(r.t, "letter")
	stamp := letter.Time + oneOf[int64](r.t, "of another stream", 0, 0, 0, 1)
	d := oracle.Draft{
		Subject: oneOf(r.t, "original", "S.a", "S.b", "S.dead.letter"), Payload: letter.Payload,
		Header: "NATS/1.0\r\nNats-Msg-Id: retry" + oneOf(r.t, "id", "1", "2", "3") + "\r\n\r\n",
	}
	for range oneOf(r.t, "leaders", 1, 2) {
		r.do(command.Command{
			Kind: command.RetryDeadLetter, StreamSeq: letter.Seq, Due: stamp,
			Subject: []byte(d.Subject), Header: []byte(d.Header), Payload: []byte(d.Payload),
		}, fmt.Sprintf("retry %d as %s", letter.Seq, d.Subject), text(r.oracle.RetryDeadLetter(r.now, letter.Seq, stamp, d), ""))
	}
}

// compareFailed compares which messages wait for their dead letters.
func (r *machineRun) compareFailed() {
	var got, want [][2]uint64
	for _, f := range r.machine.FailedMessages(0, 1000) {
		got = append(got, [2]uint64{f.Consumer, f.Seq})
	}
	for _, c := range r.oracle.Consumers {
		for _, p := range c.Pending {
			if p.Failed != "" {
				want = append(want, [2]uint64{r.ids[c.Name], p.Seq})
			}
		}
	}
	if !slices.Equal(got, want) {
		r.fail("failed (consumer, message): %v, oracle has %v", got, want)
	}
}
