package stream

import (
	"testing"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/jsapi"
)

// TestRefusedMessagesCountForTheFlowOfAFastBatch rejects the message at which the publisher blocks. It must get the acknowledgement as well
// as the error, since a ping only repeats the previous one.
func TestRefusedMessagesCountForTheFlowOfAFastBatch(t *testing.T) {
	m := New(options(&jsapi.StreamConfig{Name: "S", Subjects: []string{"s"}, MaxMsgs: -1, MaxBytes: -1, MaxMsgSize: -1, AllowBatched: true}))
	var out effect.List
	send := func(seq uint64, header string) {
		out = effect.List{}
		c := command.Command{Kind: command.PublishFast, Subject: []byte("s"), Header: []byte(header), Fast: command.Fast{
			ID: []byte("b"), Seq: seq, Flow: 2, GapOK: true, IdleNanos: 10e9, Op: command.FastAppend,
		}}
		m.Apply(m.Applied()+1, command.Append(command.AppendHeader(nil, int64(seq), 0), &c), &out)
	}
	send(1, "")
	send(2, "NATS/1.0\r\nNats-Expected-Last-Msg-Id: other\r\n\r\n")
	if got := out.Effects; len(got) != 2 || got[0].Kind != effect.FlowError || got[0].Position != 2 || got[1].Kind != effect.FlowAck || got[1].Position != 2 {
		t.Fatalf("the refused message has the effects %+v", got)
	}
}
