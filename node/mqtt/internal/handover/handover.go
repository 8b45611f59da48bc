// Package handover finds the stream that captures an MQTT message, and says what the answer of that stream means.
//
// A message reaches the stream only after it has been through the log of the sessions, so somebody has to repeat it if the stream does not
// take it. Who that is depends on where the message comes from:
//
//	the message is       who repeats it              after Unavailable or NoRoom              after Never
//	a client's publish   the client                  it is disconnected, or told in MQTT 5    it is acknowledged
//	a will               the leader of the sessions  it is offered for a minute               it is given up
//	from a leaf queue    the receiving server        it is offered again, or parked           it is skipped
//
// A post is repeated by its NATS client, which gets the answer of the stream unchanged.
package handover

import (
	"bytes"
	"encoding/json"
	"slices"

	"weir/model/jsapi"
	"weir/model/readrules"
	"weir/model/rules"
	"weir/node/broker"
	"weir/node/multiraft"
)

// Capturer returns the stream of an account that captures a subject, or nil.
func Capturer(groups *multiraft.Groups, a *broker.Account, to []byte) *multiraft.Group {
	if g := groups.Get(a.StreamOf(to)); g != nil {
		return unlessIgnoring(g, to)
	}
	if g := StreamOf(groups, a, to); g != nil && !g.Entry.Config.Restoring() {
		return g
	}
	return nil
}

// StreamOf is Capturer, but includes a stream that is being restored.
func StreamOf(groups *multiraft.Groups, a *broker.Account, to []byte) *multiraft.Group {
	g := groups.Get(a.StreamOf(to))
	if g == nil {
		// The routes lack subjects of a stream whose replica here is stopped, or has yet to apply an update.
		g = groups.Get(groups.Catalog().StreamOf(a.Name(), to))
	}
	return unlessIgnoring(g, to)
}

// unlessIgnoring returns the stream g, which may be nil, unless a subject is that of a response which the stream ignores.
func unlessIgnoring(g *multiraft.Group, to []byte) *multiraft.Group {
	if g == nil || readrules.IgnoresResponse(g.Entry.Config, to) {
		return nil
	}
	return g
}

// WillAnswer reports whether a stream answers a message whose reply subject is the inbox of a gateway. Even a stream with no_ack does so,
// once all servers are upgraded.
func WillAnswer(groups *multiraft.Groups, g *multiraft.Group) bool {
	return !g.Entry.Config.NoAck || groups.Version().Has(rules.MQTTAwaitsNoAckStreams)
}

//go:generate go tool stringer -type=Verdict -output=enum_string.go

// Verdict is what the answer of a stream means for a message.
type Verdict uint8

// The verdicts.
const (
	Stored Verdict = iota
	// Unavailable means that the stream has no leader. The next one will take the message.
	Unavailable
	// NoRoom means that the stream may take the message later.
	NoRoom
	// RefusedForGood means that the stream objects to the message itself.
	RefusedForGood
)

// ClassifyAnswer returns the verdict in the answer of a stream, and the error in that answer, if any. oversized is as for Final.
func ClassifyAnswer(answer []byte, oversized bool) (Verdict, *jsapi.Error) {
	// Decoding every PubAck would cost as much as storing its message.
	if bytes.HasPrefix(answer, []byte(`{"stream":`)) && !bytes.Contains(answer, []byte(`"error"`)) {
		return Stored, nil
	}

	var ack struct {
		Error *jsapi.Error `json:"error"`
	}
	switch {
	case json.Unmarshal(answer, &ack) != nil: // no responders
		return Unavailable, nil
	case ack.Error == nil:
		return Stored, nil
	case jsapi.CodeClusterNotAvail.Is(ack.Error):
		return Unavailable, ack.Error
	case Final(ack.Error, oversized):
		return RefusedForGood, ack.Error
	}
	return NoRoom, ack.Error
}

const statusBadRequest = 400

// finalStoreFailures are the descriptions of error 10077 that no free room would end.
var finalStoreFailures = []string{"message too large", "maximum sequence exceeded", jsapi.ChunksMissing, jsapi.ObjectReplaced}

// Final reports whether a stream would refuse a message again whenever it came. oversized says that the message exceeds max_bytes by itself.
func Final(refusal *jsapi.Error, oversized bool) bool {
	switch refusal.ErrCode {
	case jsapi.CodeAccountResourcesExceeded, jsapi.CodeNoLimits, jsapi.CodeStreamWrongLastSequenceConstant:
		return false // these have the status of a bad request, but concern the state of the account or stream
	case jsapi.CodeStreamRollupFailed, jsapi.CodeRequiredApiLevel:
		return true // these have another status, but concern the message
	case jsapi.CodeStreamStoreFailed:
		return oversized || slices.Contains(finalStoreFailures, refusal.Description)
	default:
		return refusal.Code == statusBadRequest
	}
}
