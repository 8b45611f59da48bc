package batch

import (
	"bytes"
	"encoding/json"
	"math"
	"strconv"

	"weir/model/command"
	"weir/model/header"
	"weir/model/jsapi"
)

// flowDefault is the flow of publishers that ask for none.
const flowDefault = 10

// IsFast reports whether a message belongs to a fast batch.
func IsFast(reply []byte) bool {
	const suffix = jsapi.FastBatchSuffix
	return len(reply) > len(suffix) && string(reply[len(reply)-len(suffix):]) == suffix
}

// OriginalReply returns the reply subject to give to IsFast and ParseFast. A service import of a nats-server, behind a leaf connection,
// replaces the publisher's and passes it on in the header.
func OriginalReply(reply, hdr []byte) []byte {
	if len(hdr) == 0 || !bytes.HasPrefix(reply, []byte("_R_.")) {
		return reply
	}

	info := header.Get(hdr, header.RequestInfo)
	if !bytes.Contains(info, []byte(jsapi.FastBatchSuffix)) {
		return reply
	}
	var client struct {
		Reply string `json:"reply"`
	}
	if json.Unmarshal(info, &client) != nil || !IsFast([]byte(client.Reply)) {
		return reply
	}
	return []byte(client.Reply)
}

// ParseFast reads the reply subject of a message for which IsFast holds. The id aliases it.
func ParseFast(reply []byte) (command.Fast, *jsapi.Error) {
	invalid := jsapi.CodeBatchPublishInvalidPattern.Err()
	rest := reply[:len(reply)-len(jsapi.FastBatchSuffix)]
	var tokens [4][]byte // operation, position, gap, flow
	for i := range tokens {
		dot := bytes.LastIndexByte(rest, '.')
		if dot < 0 {
			return command.Fast{}, invalid
		}
		tokens[i], rest = rest[dot+1:], rest[:dot]
	}
	dot := bytes.LastIndexByte(rest, '.')
	op, err := strconv.ParseUint(string(tokens[0]), 10, 8)
	seq, seqErr := strconv.ParseUint(string(tokens[1]), 10, 64)
	f := command.Fast{ID: rest[dot+1:], Seq: seq, Op: command.FastOp(op), GapOK: string(tokens[2]) == "ok"}
	switch {
	case dot < 0, err != nil, f.Op > command.FastPing, seqErr != nil, seq == 0, seq == math.MaxUint64,
		!f.GapOK && string(tokens[2]) != "fail",
		f.Op == command.FastStart && seq != 1, f.Op == command.FastAppend && seq == 1, f.Op == command.FastEnd && seq == 1:
		return command.Fast{}, invalid
	case len(f.ID) > idBytesMax:
		return command.Fast{}, jsapi.CodeBatchPublishInvalidBatchID.Err()
	}
	flow, err := strconv.ParseInt(string(tokens[3]), 10, 64)
	if err != nil || flow <= 0 {
		flow = flowDefault
	}
	f.Flow = uint16(min(flow, math.MaxUint16))
	return f, nil
}
