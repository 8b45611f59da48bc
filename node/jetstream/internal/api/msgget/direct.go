package msgget

import (
	"encoding/json"
	"strconv"
	"strings"

	"weir/disk/msgstore"
	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/readrules"
	"weir/model/stream"
	"weir/model/subject"
)

// Direct answers DIRECT.GET.stream. It does not keep body.
func (g *Get) Direct(body []byte) {
	request := &g.request
	switch {
	case len(body) == 0:
		g.status(jsapi.StatusEmptyRequest)
	case json.Unmarshal(body, request) != nil:
		g.status(jsapi.StatusMalformedRequest)
	case request.Seq == 0 && request.LastFor == "" && request.NextFor == "" && len(request.MultiLast) == 0 &&
		request.StartTime == nil:
		g.status(jsapi.StatusEmptyRequest)
	case Conflicting(request) || request.LastFor != "" && (request.Batch > 0 || len(request.MultiLast) > 0) ||
		request.NextFor != "" && len(request.MultiLast) > 0 || request.UpToSeq > 0 && request.UpToTime != nil:
		g.status(jsapi.StatusBadRequest)
	default:
		g.Source.Barrier(g.Entry, g.onBarrier)
	}
}

// DirectLast answers DIRECT.GET.stream.subject with the last message on the subject. It keeps subject until the request ends, and does
// not keep body.
func (g *Get) DirectLast(subject, body []byte) {
	request := &g.request
	if len(body) > 0 && json.Unmarshal(body, request) != nil {
		g.status(jsapi.StatusMalformedRequest)
		return
	}
	if request.LastFor != "" || request.NextFor != "" || len(request.MultiLast) > 0 || request.Seq != 0 ||
		request.Batch != 0 || request.StartTime != nil || request.UpToSeq != 0 || request.UpToTime != nil {
		g.status(jsapi.StatusBadRequest)
		return
	}
	g.key = subject
	g.Source.Barrier(g.Entry, g.onBarrier)
}

// passedBarrier continues a valid direct get when the barrier of the stream has opened or failed.
func (g *Get) passedBarrier(err *jsapi.Error) {
	// A replica that is removed fails its barriers, although the new leader can answer.
	if jsapi.CodeClusterNotAvail.Is(err) && g.Source.ForwardIfDeposed(g.Entry, &g.request) {
		return
	}

	s, missing := g.Source.Stream(g.Entry)
	if err == nil || jsapi.CodeStreamNotFound.Is(missing) {
		err = missing
	}
	switch {
	case err != nil:
		g.status("500 " + err.Description)
	case g.key != nil && !g.guarded(func() { g.request.LastFor = s.Intern(g.key) }):
		g.status(statusDefect)
	default:
		g.directCurrent(s)
	}
}

// directCurrent answers a direct get that has passed its barrier.
func (g *Get) directCurrent(s Stream) {
	r := &g.request
	reader, ready := g.Source.Reader(g.Entry)
	g.Reader = reader
	switch {
	case !ready:
		g.later(g.directCurrent)
	case len(r.MultiLast) > 0:
		g.enter(func(s Stream) { g.directMulti(s, r) })
	case r.Batch > 0:
		g.enter(func(s Stream) { g.directBatch(s, r) })
	case subject.HasWildcard(r.LastFor) || subject.HasWildcard(r.NextFor):
		g.inTurn(g.directOne)
	default:
		g.directOne(s)
	}
}

// directOne answers with one message.
func (g *Get) directOne(s Stream) { g.One(s, &g.request, g.onPicked) }

// sendPicked sends the result of One.
func (g *Get) sendPicked(known stream.Meta, m msgstore.Msg, err *jsapi.Error) {
	switch {
	case err == nil && g.request.NoHeaders:
		g.Node.Reply(g.Entry.Account, g.ReplyTo, nil, m.Payload)
		g.end()
	case err == nil:
		g.reply(AppendOrigin(g.takeHeader(), m.Header, g.Entry.Name, &known), m.Payload)
		g.end()
	case jsapi.CodeNoMessageFound.Is(err):
		g.status(jsapi.StatusMessageNotFound)
		g.end()
	case readrules.IsRefusal(err):
		g.deny(err.Description)
	case err == errUnreadable:
		g.status(statusUnreadable)
	case jsapi.CodeStreamGeneralError.Is(err):
		g.status(statusDefect)
	default:
		g.status("500 " + err.Description)
	}
}

// takeHeader returns an empty buffer for the header of a response. A request that the response causes meanwhile gets another buffer.
func (g *Get) takeHeader() (hdr []byte) {
	hdr, g.header = g.header[:0], nil
	return hdr
}

// reply closes a header block that has begun with takeHeader, sends a response with it, and gives the buffer back.
func (g *Get) reply(hdr, payload []byte) {
	hdr = header.AppendEnd(hdr)
	g.Node.Reply(g.Entry.Account, g.ReplyTo, hdr, payload)
	g.header = hdr
}

// originFields are the header fields that only the server may set in a response. Clients use the first field of a name, ignoring case.
var originFields = [...]string{
	header.Stream, header.Subject, header.Sequence, header.TimeStamp, header.NumPending, header.LastSequence, header.UpToSequence,
}

// AppendOrigin appends the stored header and the fields that identify the message's origin, leaving the block open. Publisher-supplied
// fields of the same names are dropped: they could spoof another revision of a key.
func AppendOrigin(dst, stored []byte, name string, known *stream.Meta) []byte {
	dst = header.AppendOpen(dst, header.Without(stored, originFields[:]...))
	dst = header.AppendField(dst, header.Stream, name)
	dst = header.AppendField(dst, header.Subject, known.Subject)
	dst = header.AppendUintField(dst, header.Sequence, known.Seq)
	var stamp [len("2006-01-02T15:04:05.999999999Z07:00")]byte
	return header.AppendField(dst, header.TimeStamp, string(jsapi.AppendTime(stamp[:0], jsapi.Time(known.Time))))
}

// status ends the request with a status line.
func (g *Get) status(line string) {
	g.reply(appendStatus(g.takeHeader(), line), nil)
	g.leave()
}

// StatusHeader returns the header block for a status line such as "404 Message Not Found".
func StatusHeader(line string) []byte { return header.AppendEnd(appendStatus(nil, line)) }

// deny refuses what Get.Reader does not allow.
func (g *Get) deny(reason string) {
	g.Source.Denied(reason)
	g.status("403 " + reason)
}

// admitPatterns ends a batch, and reports false, unless the requester may read all that its patterns select.
func (g *Get) admitPatterns(patterns ...string) bool {
	if g.Reader == nil {
		return true
	}
	g.Node.Charge(g.Entry.Account, g.Reader.Cost(patterns))
	if !g.Reader.CoversAll(patterns) {
		g.deny(g.Reader.Refusal(patterns...))
		return false
	}
	return true
}

// statusUnreadable is the status for a stored message that cannot be read.
const statusUnreadable = "500 Message Can Not Be Read"

// appendStatus appends the first line of a block for a status such as "404 Message Not Found", or "503" for no responders.
func appendStatus(dst []byte, line string) []byte {
	number, description, _ := strings.Cut(line, " ")
	code, err := strconv.Atoi(number)
	if err != nil {
		code = 500
	}
	return header.AppendStatusStart(dst, code, description)
}
