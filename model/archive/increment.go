package archive

import (
	"weir/model/jsapi"
	"weir/model/seqset"
)

// SnapshotRequest is the body of STREAM.SNAPSHOT, with the members that only Weir knows.
type SnapshotRequest struct {
	jsapi.SnapshotRequest
	// Since, if set, asks for an archive with an Increment.
	Since *Since `json:"weir_since,omitempty"`
	// Moment, if set, asks for the stream as it was at a moment of its whole account, or manages such a moment.
	Moment *Moment `json:"weir_moment,omitempty"`
	// UnlessOnlyLinks asks for the refusal OnlyLinks even if the user may read the stream.
	UnlessOnlyLinks bool `json:"weir_unless_only_links,omitempty"`
}

// OnlyLinks is a reason for which jsapi.CodeStreamSnapshot refuses the stream of the MQTT sessions. A leaf connection creates that stream
// as soon as its other end has MQTT clients. The reason tells a user who may not read it that the account's own clients have nothing there.
const OnlyLinks = "it holds only the MQTT queues of leaf connections and the retained messages that these have brought"

// Since describes the messages that a client has from an earlier archive.
type Since struct {
	// Base is that of the earlier Increment, or empty.
	Base []byte `json:"base,omitempty"`
	// Below, unless it is 0, is a sequence from which on the client wants all messages in any case.
	Below uint64 `json:"below,omitempty"`
}

// Increment is part of the state of an archive that may leave out messages which the client has.
type Increment struct {
	Account string `json:"account"`
	// After is the sequence after which the archive has all messages. Up to it, no sequence was used again since the client's base.
	After uint64 `json:"after"`
	// Base describes the present messages, for the next request. Only servers interpret it.
	Base []byte `json:"base"`
	// Live is the encoded set of all sequences that hold a message.
	Live []byte `json:"live"`
	// LiveSet, if set, replaces Live when the state is written. That leaves the long work to the writer.
	LiveSet *seqset.Set `json:"-"`
}
