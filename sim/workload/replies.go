package workload

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strconv"
	"time"

	"weir/linearizability/history"
	"weir/sim/internal/canary"
	"weir/sim/internal/response"
)

// payloadOf returns the payload of the publish with an ID. Its padding begins with a canary if there is room for one.
func payloadOf(id uint64, paddingBytes int) []byte {
	payload := fmt.Appendf(nil, "#%d:", id)
	if paddingBytes >= canary.Bytes {
		payload = append(payload, canary.New(canary.Workload, uint32(id))...)
		paddingBytes -= canary.Bytes
	}
	return append(payload, filler[:paddingBytes]...)
}

// valueOf is the ID that a publish wrote into its payload; 0 when the bytes are no value of the workload, or not whole.
func valueOf(payload []byte) uint64 {
	digits, padding, found := bytes.Cut(payload, []byte(":"))
	if !found || len(digits) < 2 || digits[0] != '#' {
		return 0
	}
	id, err := strconv.ParseUint(string(digits[1:]), 10, 64)
	if err != nil {
		return 0
	}
	padding = bytes.TrimPrefix(padding, []byte(canary.New(canary.Workload, uint32(id))))
	if len(padding) > len(filler) || string(padding) != filler[:len(padding)] {
		return 0
	}
	return id
}

// gotDirect records the answer of a direct get.
func (c *client) gotDirect(stream int, i int, m *message) {
	if m == nil || m.status != 0 && m.status != 404 {
		c.end(i, history.Unknown)
		return
	}
	if m.status == 404 {
		c.end(i, history.OK)
		return
	}
	seq, err := strconv.ParseUint(response.Field(m.header, "Nats-Sequence"), 10, 64)
	if err != nil {
		c.end(i, history.Unknown)
		return
	}
	r := c.end(i, history.OK)
	r.Seq, r.Value = seq, valueOf(m.payload)
	r.MsgID = response.Field(m.header, "Nats-Msg-Id")
	if r.Kind == history.GetSeq {
		r.Subject = response.Field(m.header, "Nats-Subject")
	}
	if at, err := time.Parse(time.RFC3339Nano, response.Field(m.header, "Nats-Time-Stamp")); err == nil {
		r.Time = at.UnixNano()
	}
	c.load.see(stream, response.Field(m.header, "Nats-Subject"), seq)
}

// notFound is the error code of a message that is not there.
const notFound = 10037

// gotStored records the answer of STREAM.MSG.GET.
func (c *client) gotStored(stream int, i int, m *message) {
	var answer struct {
		Error   *response.Error `json:"error"`
		Message struct {
			Subject string    `json:"subject"`
			Seq     uint64    `json:"seq"`
			Data    []byte    `json:"data"`
			Time    time.Time `json:"time"`
		} `json:"message"`
	}
	if m == nil || m.status != 0 || json.Unmarshal(m.payload, &answer) != nil {
		c.end(i, history.Unknown)
		return
	}
	if answer.Error != nil {
		if answer.Error.ErrCode == notFound {
			c.end(i, history.OK)
			return
		}
		c.end(i, history.Unknown)
		return
	}
	r := c.end(i, history.OK)
	r.Seq, r.Value, r.Time = answer.Message.Seq, valueOf(answer.Message.Data), answer.Message.Time.UnixNano()
	c.load.see(stream, answer.Message.Subject, r.Seq)
}

// SeqPair is a position of a consumer, as its info reports it.
type SeqPair = response.SeqPair
