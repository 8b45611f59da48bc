package jsapi

// RetriesMax bounds the dead letters of one RetryRequest, and RetryBytesMax their headers and payloads, beyond those of the first.
const (
	RetriesMax    = 256
	RetryBytesMax = 8 << 20
)

// RetryRequest is a second body of STREAM.MSG.DELETE, which only Weir knows. It has the stream store the messages of dead letters again, in
// their order, each in one write with the removal of its dead letter. A server that does not know this body deletes nothing, because it
// has no field "seq".
type RetryRequest struct {
	Letters []DeadLetterRef `json:"weir_retry"`
}

// DeadLetterRef names a dead letter.
type DeadLetterRef struct {
	// Seq and Time are its sequence and timestamp. A new stream of the same name would reuse the sequence.
	Seq  uint64 `json:"seq"`
	Time Time   `json:"time"`
	// Subject is that of the failed message. The request names it, so that the requester's server can check the right to publish there.
	Subject []byte `json:"subject"`
}

// RetryResponse answers a RetryRequest.
type RetryResponse struct {
	Response
	// Refusals has an element for each dead letter: nil if it was retried, and CodeNoMessageFound if it was gone.
	Refusals []*Error `json:"weir_refusals"`
}

// ParseRetry returns the dead letters that a body of STREAM.MSG.DELETE asks to retry, or nil if it is no RetryRequest. Those who check the
// request and those who carry it out all use this function, so that they cannot read it differently.
func ParseRetry(body []byte) []DeadLetterRef {
	var request RetryRequest
	if len(body) > RequestBytesMax || Decode(body, &request, true) != nil {
		return nil
	}
	return request.Letters
}

// DeletesMessage reports whether the call is STREAM.MSG.DELETE, whose body may be a RetryRequest.
func (c *Call) DeletesMessage() bool { return hasPrefix(c.rest, "STREAM.MSG.DELETE.") }
