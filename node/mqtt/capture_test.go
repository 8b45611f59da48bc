package mqtt

import (
	"testing"

	"weir/model/command"
	"weir/model/jsapi"
	"weir/node/multiraft/multirafttest"
)

// A message that gets no answer although this server leads its stream must still reach its deadline, however busy the stream is.
func TestDeadlineIsSuspendedOnlyForProposalsThatMayHoldTheMessage(t *testing.T) {
	s := multirafttest.New(jsapi.StreamConfig{})
	propose := func() { s.Groups.Propose(s.Stream, &command.Command{Kind: command.Tick}, nil) }
	var unanswered, later answer

	propose()
	if !unanswered.beingWritten(s.Stream) {
		t.Error("the deadline runs while the disk is writing")
	}

	s.Sync()
	propose()
	if unanswered.beingWritten(s.Stream) {
		t.Error("a later proposal suspends the deadline")
	}
	if !later.beingWritten(s.Stream) {
		t.Error("the deadline of a later message runs while the disk is writing")
	}

	s.FailLog()
	if later.beingWritten(s.Stream) {
		t.Error("the deadline is suspended although the log has failed")
	}
	if later.beingWritten(nil) {
		t.Error("the deadline is suspended although the stream is deleted")
	}
}
