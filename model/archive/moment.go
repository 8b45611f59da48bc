package archive

import "weir/model/jsapi"

// Moment is the part of a SnapshotRequest that concerns a moment: one position in each stream of an account, at which the streams are
// consistent with each other. A client begins a moment, requests the archive of each stream with the moment's ID, and ends the moment.
type Moment struct {
	// Action is empty in the request for an archive. With an action, the stream of the request only decides which server answers.
	Action MomentAction `json:"action,omitempty"`
	// ID comes from the MomentResponse.
	ID string `json:"id,omitempty"`
}

// MomentAction is what a client wants done with a moment.
type MomentAction string

// The actions. A moment ends by itself a minute after it was begun or last kept.
const (
	MomentBegin MomentAction = "begin"
	MomentKeep  MomentAction = "keep"
	MomentEnd   MomentAction = "end"
)

// The reasons for which jsapi.CodeStreamSnapshot refuses a request with a Moment.
const (
	// MomentBusy answers MomentBegin. The request can be repeated.
	MomentBusy = "the writes of the account have just waited for another moment; try again"
	// MomentGone answers the request for an archive. A moment has each archive only once.
	MomentGone = "the stream is not kept as it was at that moment"
)

// MomentResponse answers MomentBegin. It names no stream, because the client may not be allowed to list them.
type MomentResponse struct {
	jsapi.Response
	ID string `json:"id"`
	// Streams is how many streams the account had. Missing is how many of them the moment lacks, because no leader has marked them.
	Streams int `json:"streams"`
	Missing int `json:"missing"`
}
