package oracle_test

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"weir/model/archive"
	"weir/model/command"
)

// TestSourcingConsumersAgreeWithOracle is TestMachineAgreesWithOracle for consumers that are acknowledged by other streams.
func TestSourcingConsumersAgreeWithOracle(t *testing.T) { rapid.Check(sampled(t), short(startSourced)) }

func startSourced(t *rapid.T) *machineRun {
	r := startMachine(t)
	r.sourced, r.often = true, slices.Repeat([]string{"ack copied", "deliver", "ack", "consumer"}, 5)
	r.putConsumer()
	return r
}

func (r *machineRun) ackCopied() {
	if len(r.oracle.Consumers) == 0 {
		return
	}
	c, seq := rapid.SampledFrom(r.oracle.Consumers).Draw(r.t, "consumer"), r.drawSeq("copied")
	c.AckCopied(seq)
	r.do(command.Command{Kind: command.AckCopied, Consumer: r.ids[c.Name], StreamSeq: seq}, fmt.Sprint(c.Name, " is copied up to ", seq), "")
}

// backUp writes the stream to an archive and returns what a reader finds in it.
func (r *machineRun) backUp() archive.Batch {
	state := r.machine.State()
	plain := (&archive.State{StreamState: state, Time: r.now, FinishedJobs: r.machine.FinishedJobs()}).Append(nil)
	for _, s := range r.machine.Consumers() {
		plain = archive.AppendConsumer(plain, &archive.Consumer{Name: s.Name(), Config: s.Config(), Capture: s.Capture()}, r.now)
	}
	for _, m := range r.oracle.Messages {
		plain = archive.AppendMessage(plain, &archive.Message{
			Seq: m.Seq, Time: m.Time, Subject: []byte(m.Subject), Header: []byte(m.Header), Payload: []byte(m.Payload),
		})
	}
	plain = archive.AppendEnd(plain)
	r.compareDamagedArchive(plain)
	var reader archive.Reader
	reader.Feed(archive.AppendFrames(archive.AppendFrameStart(nil), plain))
	batch, err := reader.Read()
	if err != nil || reader.Complete() != nil {
		r.fail("the archive cannot be read: %v, %v", err, reader.Complete())
	}
	return batch
}
