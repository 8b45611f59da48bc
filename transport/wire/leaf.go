package wire

import (
	"bytes"
	"strconv"
)

// leafArguments splits the arguments of an operation of a leaf node into op:
//
//	LS+ subject | LS+ subject queue members
//	LS- subject | LS- subject queue
//	LMSG subject [reply] size | LMSG subject + reply queue... size | LMSG subject | queue... size
//
// HMSG is LMSG with the size of the header before the whole size. Only blanks separate arguments; what clients take for separators besides is
// refused, or a subject could smuggle arguments into what they are sent.
func (v verb) leafArguments(arg []byte, op *Op) (sizes, Failure) {
	if bytes.ContainsAny(arg, "\t\r") {
		return noPayload, FailureArguments
	}
	switch v {
	case verbLeafUnsub:
		if len(arg) == 0 {
			return noPayload, FailureArguments
		}
		op.Kind, op.Sid = KindUnsub, arg
		return noPayload, 0
	case verbLeafSub:
		op.Kind, op.Sid = KindSub, arg
		subject, group, grouped := bytes.Cut(arg, blank)
		queue, members, counted := bytes.Cut(group, blank)
		op.Subject = subject
		if grouped {
			op.Queue, op.Sid = queue, arg[:len(subject)+1+len(queue)]
			op.Max = max(parseSize(members), 1)
		}
		if len(subject) == 0 || grouped && (!counted || len(queue) == 0) {
			return noPayload, FailureArguments
		}
		return noPayload, 0
	}
	return v.leafMessage(arg, op)
}

var blank = []byte{' '}

// leafMessage splits the arguments of a message from the end: there may be any number of groups.
func (v verb) leafMessage(arg []byte, op *Op) (sizes, Failure) {
	s := noPayload
	arg, text := cutLast(arg)
	s.total = parseSize(text)
	if v == verbLeafHMsg {
		arg, text = cutLast(arg)
		if s.header = parseSize(text); s.header < 0 || s.header > s.total {
			return noPayload, FailureArguments
		}
	}
	subject, rest, _ := bytes.Cut(arg, blank)
	if s.total < 0 || len(subject) == 0 {
		return noPayload, FailureArguments
	}
	op.Kind, op.Subject = KindPub, subject
	mark, groups, grouped := bytes.Cut(rest, blank)
	switch {
	case !grouped && len(rest) == 0:
	case !grouped:
		op.Reply = rest
	case string(mark) == "|":
		op.Args = groups
	case string(mark) == "+":
		op.Reply, op.Args, _ = bytes.Cut(groups, blank)
	default:
		return noPayload, FailureArguments
	}
	return s, 0
}

// cutLast cuts the last word off.
func cutLast(arg []byte) (before, last []byte) {
	at := bytes.LastIndexByte(arg, ' ')
	if at < 0 {
		return nil, arg
	}
	return arg[:at], arg[at+1:]
}

// AppendLeafSub appends how many subscriptions there are to a pattern, outside of any queue group or in one: LS+, or LS- for none.
func AppendLeafSub(dst []byte, subject, queue string, count uint64) []byte {
	if count == 0 {
		dst = append(dst, "LS- "...)
	} else {
		dst = append(dst, "LS+ "...)
	}
	dst = append(dst, subject...)
	if queue != "" {
		dst = append(append(dst, ' '), queue...)
		if count > 0 {
			dst = strconv.AppendUint(append(dst, ' '), count, 10)
		}
	}
	return append(dst, "\r\n"...)
}

// AppendLeafMsg appends a message for a leaf node, or for its hub. queues lists, separated by blanks, the queue groups in which one member
// there gets it; all plain subscriptions get it too.
func AppendLeafMsg(dst []byte, m *Msg, queues []byte, takesHeaders bool) []byte {
	headed := len(m.Header) > 0 && takesHeaders
	if headed {
		dst = append(dst, "HMSG "...)
	} else {
		dst = append(dst, "LMSG "...)
	}
	dst = append(append(dst, m.Subject...), ' ')
	switch {
	case len(queues) > 0 && len(m.Reply) > 0:
		dst = append(append(append(append(dst, "+ "...), m.Reply...), ' '), queues...)
		dst = append(dst, ' ')
	case len(queues) > 0:
		dst = append(append(append(dst, "| "...), queues...), ' ')
	case len(m.Reply) > 0:
		dst = append(append(dst, m.Reply...), ' ')
	}
	if headed {
		return appendHeaderBody(dst, m)
	}
	return appendBody(dst, m.Payload)
}
