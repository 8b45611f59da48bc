package jsapi

// FastBatchSuffix ends the reply subjects of messages of fast batches, which say everything about the batch:
//
//	<inbox>.<batch id>.<flow>.<ok or fail>.<position>.<operation>.$FI
const FastBatchSuffix = ".$FI"

// PubAck is the answer to a stored publish.
type PubAck struct {
	Stream    string `json:"stream"`
	Seq       uint64 `json:"seq"`
	Domain    string `json:"domain,omitempty"`
	Duplicate bool   `json:"duplicate,omitempty"`
	// Batch is the id of the batch that is acknowledged, "" for a single message. Count is the number of its messages.
	Batch string `json:"batch,omitempty"`
	Count uint64 `json:"count,omitempty"`
	// Val is the new total of a counter, "" for any other message.
	Val string `json:"val,omitempty"`
}

// AppendPubAck appends the JSON of a. It allocates nothing beyond growing dst.
func AppendPubAck(dst []byte, a PubAck) []byte {
	dst = append(dst, `{"stream":`...)
	dst = appendQuoted(dst, a.Stream)
	if a.Domain != "" {
		dst = append(dst, `,"domain":`...)
		dst = appendQuoted(dst, a.Domain)
	}
	dst = append(dst, `,"seq":`...)
	dst = appendUint(dst, a.Seq)
	if a.Duplicate {
		dst = append(dst, `,"duplicate": true`...)
	}
	if a.Batch != "" {
		dst = append(dst, `,"batch":`...)
		dst = appendQuoted(dst, a.Batch)
		dst = append(dst, `,"count":`...)
		dst = appendUint(dst, a.Count)
	}
	if a.Val != "" {
		dst = append(dst, `,"val":`...)
		dst = appendQuoted(dst, a.Val)
	}
	return append(dst, '}')
}

// AppendPubAckError appends the JSON of a refused publish to stream.
func AppendPubAckError(dst []byte, stream string, err *Error) []byte {
	dst = append(dst, `{"error":`...)
	dst = err.AppendJSON(dst)
	dst = append(dst, `,"stream":`...)
	dst = appendQuoted(dst, stream)
	return append(dst, `,"seq":0}`...)
}

// AppendFlowAck appends a fast batch's acknowledgement of all messages up to seq. messages is the new number of messages per
// acknowledgement.
func AppendFlowAck(dst []byte, seq, messages uint64) []byte {
	dst = appendUint(append(dst, `{"type":"ack","seq":`...), seq)
	dst = appendUint(append(dst, `,"msgs":`...), messages)
	return append(dst, '}')
}

// AppendFlowGap appends a fast batch's report that message seq arrived instead of expected.
func AppendFlowGap(dst []byte, expected, seq uint64) []byte {
	dst = appendUint(append(dst, `{"type":"gap","last_seq":`...), expected)
	dst = appendUint(append(dst, `,"seq":`...), seq)
	return append(dst, '}')
}

// AppendFlowError appends a fast batch's report that message seq was rejected.
func AppendFlowError(dst []byte, seq uint64, refused *Error) []byte {
	dst = appendUint(append(dst, `{"type":"err","seq":`...), seq)
	dst = refused.AppendJSON(append(dst, `,"error":`...))
	return append(dst, '}')
}
