package jetstream

import (
	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/marks"
	"weir/model/rights"
	"weir/node/broker/bridge"
	"weir/node/internal/limits"
	"weir/node/multiraft"
)

// A stream can capture the output of another: the messages that the other stream republishes or returns for a direct get, or that its
// consumers deliver. Such a message still has the header fields that its publisher meant for the first stream. If the second stream obeyed
// them too, it would refuse the message, and there is no publisher to tell, or it would act on them without a check of anybody's rights. So
// those fields are removed here, from the stream's own copy of the message. What depends on the second stream's configuration or contents is
// left to its state machine, which recognizes the message by a mark in the header.

// isStreamOutput reports whether a stream has sent a message, and not a client.
func isStreamOutput(m *bridge.Message) bool {
	if m.Stream != 0 {
		return true
	}

	// A leaf connection does not say who has sent a message, and an import can hide that the message has crossed one. The response to a
	// direct get does not name its stream's group either. So the form has to tell. A client that waits for a PubAck has a reply subject of
	// its own, whichever fields it has copied from another message.
	fromElsewhere := len(m.Origin) > 0 || m.Imported || m.Exported
	fromServer := !m.FromClient() && !m.Logged
	if !fromElsewhere && !fromServer {
		return false
	}
	return len(m.Reply) == 0 && namesStoredMessage(m.Header) || fromElsewhere && jsapi.IsAck(m.Reply)
}

// namesStoredMessage reports whether a header has the fields of a republished message, or of the response to a direct get.
func namesStoredMessage(hdr []byte) bool {
	return header.Has(hdr, header.Stream) && (header.Has(hdr, header.Sequence) || header.Has(hdr, header.LastSequence))
}

// markIfOutput returns the message to store. Its header is marked if, and only if, it is the output of a stream.
func markIfOutput(m *bridge.Message) *bridge.Message {
	var hdr []byte
	switch {
	case m.Rerouted:
		return m // it has been here before
	case isStreamOutput(m):
		hdr = header.MarkCaptured(rights.Republish.Strip(m.Header), uint64(m.Stream))
	case header.IsCaptured(m.Header):
		hdr = header.Delete(header.Delete(m.Header, header.Captured), header.Crossing)
	case marks.HasOffer(m.Header) && !m.Numbered: // it could make the stream skip the messages of a leaf node
		hdr = header.Delete(header.Delete(m.Header, header.Crossing), header.Captured)
	default:
		return m
	}

	own := *m
	own.Header = hdr
	return &own
}

// reportUncaptured tells the operator that a stream has not stored the output of another, and why.
func (in *ingest) reportUncaptured(g *multiraft.Group, refused *jsapi.Error) {
	in.step.Reached(limits.CaptureRefused, g.Entry.Account, g.Entry.Name, refused.Description)
}

// publishTag is what the leader remembers of a publish until its entry is applied: its uploadPart, and in the highest bit whether it is the
// output of a stream.
type publishTag uint64

const capturedTag publishTag = 1 << 63

func tagOf(m *bridge.Message) publishTag {
	tag := publishTag(uploadPartOf(m))
	if header.IsCaptured(m.Header) {
		tag |= capturedTag
	}
	return tag
}

func (t publishTag) captured() bool { return t&capturedTag != 0 }

func (t publishTag) uploadPart() uploadPart { return uploadPart(t &^ capturedTag) }
