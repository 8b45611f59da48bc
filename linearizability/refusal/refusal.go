// Package refusal says what an error of JetStream proves about a request. All recorders of histories read errors with it: those of the
// simulator, and those that talk to real servers. It shares no code with the server.
//
// An error is about one attempt. If a client has sent a request several times, the last error says nothing about an earlier attempt that
// had no answer.
package refusal

import (
	"strconv"
	"strings"

	"weir/linearizability/history"
)

// Server says whose promises an error is held to.
type Server bool

// The kinds of servers.
const (
	// AnyServer promises only that a request with a client error, whose status is below 500, had no effect.
	AnyServer Server = false
	// Weir promises that also for the server errors of Definite and NotStored.
	Weir Server = true
)

// The error codes that matter here.
const (
	unavailable  = 10008
	noMessage    = 10037
	deleteFailed = 10057
	storeFailed  = 10077
	// noResponders is a status of core NATS, which a history has in place of an error code.
	noResponders = 503
)

// Error is the error object of an answer.
type Error struct {
	Code        int    `json:"code"`
	ErrCode     int    `json:"err_code"`
	Description string `json:"description"`
}

// NoResponders returns the error that stands for the status "no responders".
func NoResponders() *Error { return &Error{Code: noResponders, ErrCode: noResponders} }

// Definite reports whether Weir has decided against a request, which therefore had no effect.
func (e *Error) Definite() bool {
	return e.blamesClient() || e.ErrCode == storeFailed || e.ErrCode == deleteFailed
}

func (e *Error) blamesClient() bool { return e.Code < 500 }

// NotStored reports whether a publish to Weir found no leader to store it. That says nothing about the stream. e may be nil.
func (e *Error) NotStored() bool {
	if e == nil {
		return false
	}
	return e.ErrCode == noResponders || e.ErrCode == unavailable && strings.HasSuffix(e.Description, "the message was not stored")
}

// IsUnconfirmedDeletion reports whether a stream is deleted, and only a server that cannot be reached does not know. If that is gone for
// good, and the stream was moving, the answer never changes.
func (e *Error) IsUnconfirmedDeletion() bool {
	return strings.HasPrefix(e.Description, "the stream is deleted")
}

// Apply returns the outcome of a request that got the error, and copies what the error reveals into the record. The caller sets
// Record.Outcome and Record.Return.
func (e *Error) Apply(r *history.Record, from Server) history.Outcome {
	gets := r.Kind == history.GetLast || r.Kind == history.GetSeq
	switch {
	case gets && e.ErrCode == noMessage:
		return history.OK
	case r.Reads():
		return history.Unknown // A refused read has seen nothing.
	case from == AnyServer && !e.blamesClient():
		return history.Unknown
	case r.Kind == history.Publish && e.NotStored():
		// No stream has looked at the conditions, so the refusal must not count as their failure.
		r.ExpectLast, r.ExpectSubject = history.Expected{}, history.Expected{}
	case !e.Definite():
		return history.Unknown
	case r.Kind == history.DeleteMsg && strings.Contains(e.Description, "not permitted"):
		return history.Rejected // The code would say that the message is not there.
	}

	r.Code = e.ErrCode
	if digits, found := strings.CutPrefix(e.Description, "wrong last sequence: "); found {
		if seq, err := strconv.ParseUint(digits, 10, 64); err == nil {
			r.Seq, r.Observed = seq, true
		}
	}
	return history.Rejected
}
