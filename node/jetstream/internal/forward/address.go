package forward

import (
	"encoding/binary"

	"weir/spec/ident"
)

// A server can only repeat what is still unanswered if it sees every answer. So it replaces the reply subject of a message that it keeps
// by a return address, which names the server and the message. The leader treats the address like any reply subject, and responses.go
// brings whatever is sent to it back to that server.

// addressMark begins a return address. No subject can hold it, so no client can make one up.
const addressMark = '\n'

// address is a decoded return address.
type address struct {
	kind kind
	// repeated says that an earlier leader may have had the message.
	repeated bool
	// server and boot identify the process that keeps the message, and group and number the message there.
	server ident.Server
	boot   uint64
	group  ident.Group
	number uint64
	// oldest is command.Sender.Oldest, for a publish.
	oldest uint64
	// after is Message.after, for a repeated ack.
	after uint64
	// link is the leaf connection on which a publish came, or 0; see links.go.
	link ident.Conn
	// spelled is Message.spelled, for a pull request.
	spelled uint8
	// reply is the client's own reply subject. It may be empty.
	reply []byte
}

// One byte of an encoded address has flagRepeated in its lowest bit, and spelled in the others. That needs no version, because a leader that
// does not know spelled ignores those bits.
const (
	flagRepeated = 1
	spelledShift = 1
	spelledLimit = 0xff >> spelledShift
)

// isAddress reports whether a reply subject is a return address.
func isAddress[T string | []byte](reply T) bool { return len(reply) > 0 && reply[0] == addressMark }

func (a *address) append(dst []byte) []byte {
	flags := a.spelled << spelledShift
	if a.repeated {
		flags |= flagRepeated
	}

	dst = append(dst, addressMark, byte(a.kind), flags)
	dst = binary.LittleEndian.AppendUint64(dst, uint64(a.server))
	dst = binary.LittleEndian.AppendUint64(dst, a.boot)
	for _, n := range [...]uint64{uint64(a.group), a.number, a.oldest, a.after, uint64(a.link)} {
		dst = binary.AppendUvarint(dst, n)
	}
	return append(dst, a.reply...)
}

// addressHeadBytes is the size of the fields before the uvarints: the mark, kind, flags, server and boot.
const addressHeadBytes = 3 + 8 + 8

// parse decodes a reply subject into a, and reports whether it is a well-formed return address. a.reply aliases it.
//
// Each forwarded publish has its address parsed three times. A fields.Reader would take more than twice as long.
func (a *address) parse(reply []byte) bool {
	if len(reply) < addressHeadBytes || !isAddress(reply) {
		return false
	}

	var numbers [5]uint64
	rest := reply[addressHeadBytes:]
	for i := range numbers {
		if len(rest) > 0 && rest[0] < 0x80 { // most of the numbers take one byte
			numbers[i] = uint64(rest[0])
			rest = rest[1:]
			continue
		}
		n, length := binary.Uvarint(rest)
		if length <= 0 {
			return false
		}
		numbers[i] = n
		rest = rest[length:]
	}

	a.kind = kind(reply[1])
	a.repeated = reply[2]&flagRepeated != 0
	a.spelled = reply[2] >> spelledShift
	a.server = ident.Server(binary.LittleEndian.Uint64(reply[3:]))
	a.boot = binary.LittleEndian.Uint64(reply[3+8:])
	a.group = ident.Group(numbers[0])
	a.number = numbers[1]
	a.oldest = numbers[2]
	a.after = numbers[3]
	a.link = ident.Conn(numbers[4])
	a.reply = rest
	return !isAddress(rest)
}

// ClientReply returns the client's own reply subject, given that or a return address.
func ClientReply(reply []byte) []byte {
	var a address
	if a.parse(reply) {
		return a.reply
	}
	return reply
}
