package jsapi

import "bytes"

// EraseRequest is a third body of STREAM.MSG.DELETE, which only Weir knows. With a zero Erasure, it has every replica erase the messages that
// have left the stream. With the Erasure of a response, it only asks how far that one has got.
//
// A server that does not know this body deletes nothing, because it has no field "seq". As a field of a purge, it would purge everything.
type EraseRequest struct {
	Erasure *Erasure `json:"weir_erase"`
}

// Erasure identifies an erasure of removed messages by the stream's Raft group, and by the index of the entry that has ordered it.
type Erasure struct {
	Group uint64 `json:"group,omitempty"`
	Index uint64 `json:"index,omitempty"`
}

// EraseResponse answers an EraseRequest.
type EraseResponse struct {
	Response
	Erasure Erasure `json:"weir_erase"`
	// Waiting has the servers that may still have bytes of the messages. The erasure is complete if it is empty.
	Waiting []ErasingServer `json:"waiting,omitempty"`
}

// ErasingServer is a server that has not completed an erasure.
type ErasingServer struct {
	Name  string       `json:"name"`
	State ErasureState `json:"state"`
}

// ErasureState says how far one server has got with an erasure.
type ErasureState string

// The states of an erasure.
const (
	// ErasureComplete means that no file of the server has the messages.
	ErasureComplete ErasureState = "complete"
	// ErasureUnreachable means that the server does not answer.
	ErasureUnreachable ErasureState = "unreachable"
	// ErasureStopped means that its replica is stopped or damaged.
	ErasureStopped ErasureState = "stopped"
	// ErasureBehind means that its replica has not got to the entry of the erasure.
	ErasureBehind ErasureState = "behind"
	// ErasureDiskTrouble means that its disk is nearly full, or fails.
	ErasureDiskTrouble ErasureState = "disk"
	// ErasureRewriting means that it is rewriting its files.
	ErasureRewriting ErasureState = "rewriting"
	// ErasureRetained means that a backup or a snapshot still needs some of the old files.
	ErasureRetained ErasureState = "retained"
)

// ParseErase returns the Erasure in a body of STREAM.MSG.DELETE, or nil if that is no EraseRequest.
func ParseErase(body []byte) *Erasure {
	var request EraseRequest
	// Ordinary deletions are frequent, and are spared the decoding.
	if !bytes.Contains(body, []byte("weir_erase")) || len(body) > RequestBytesMax || Decode(body, &request, true) != nil {
		return nil
	}
	return request.Erasure
}
