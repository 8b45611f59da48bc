package forward

import (
	"cmp"
	"slices"

	"weir/spec/ident"
)

// commands holds copies of the publishes and acks that a leader has been sent and has not answered yet, in the order of their numbers.
// Leaders answer in that order too, apart from refusals, so the copies share one buffer that is used as a queue. The zero value is empty.
type commands struct {
	list []keptCommand // list[head:] is the queue, whose first element is never done
	head int
	// data has the bytes of the copies. dropped counts the bytes that have been cut off its front.
	data    []byte
	dropped uint64
}

// keptCommand is a publish or an ack, without its bytes.
type keptCommand struct {
	number uint64
	// term is the newest Raft term in which a leader accepts it, and after an index of the log that precedes its entry.
	term, after uint64

	account string
	from    ident.Conn
	// until and slowBefore are those of the Message.
	until, slowBefore int64

	isAck bool
	// done says that it has been answered or returned, and only waits for the ones before it to leave.
	done bool
	// dropped says that its leader has lost the leadership, and knows that it will never be applied.
	dropped bool

	offset  uint64 // of its bytes, counting those that were dropped
	lengths [5]uint32
}

// keptCommandBytes is the size of a keptCommand.
const keptCommandBytes = 104

// fieldsOf returns the parts of a message that are kept.
func fieldsOf(m *Message) [5]*[]byte {
	return [...]*[]byte{&m.Subject, &m.MsgSubject, &m.Reply, &m.Header, &m.Payload}
}

// cost is the memory that the command takes.
func (c *keptCommand) cost() int {
	total := keptCommandBytes
	for i := range c.lengths {
		total += int(c.lengths[i])
	}
	return total
}

// all returns the commands, including those that are done. They are valid until the next add or trim.
func (q *commands) all() []keptCommand { return q.list[q.head:] }

func (q *commands) empty() bool { return q.head == len(q.list) }

// add appends a copy of c, which has no bytes yet, with those of m. It returns the copy.
func (q *commands) add(c *keptCommand, m *Message) *keptCommand {
	q.list = append(q.list, *c)
	added := &q.list[len(q.list)-1]
	added.offset = q.dropped + uint64(len(q.data))

	data := q.data
	for i, field := range fieldsOf(m) {
		if len(*field) > 0 {
			added.lengths[i] = uint32(len(*field))
			data = append(data, *field...)
		}
	}
	q.data = data
	return added
}

// find returns the command with a number, or nil if there is none or it is done.
func (q *commands) find(number uint64) *keptCommand {
	all := q.all()
	if len(all) > 0 && all[0].number == number {
		return &all[0]
	}

	i, found := slices.BinarySearchFunc(all, number, func(c keptCommand, number uint64) int { return cmp.Compare(c.number, number) })
	if !found || all[i].done {
		return nil
	}
	return &all[i]
}

// message returns the message of a command. Its bytes are valid until the next add or trim.
func (q *commands) message(c *keptCommand) Message {
	m := Message{Request: c.isAck, Account: c.account, From: c.from, Until: c.until, slowBefore: c.slowBefore}
	data := q.data[c.offset-q.dropped:]
	for i, field := range fieldsOf(&m) {
		length := c.lengths[i]
		*field = data[:length:length]
		data = data[length:]
	}
	return m
}

// trim removes the commands at the front that are done, and shows each to removed.
func (q *commands) trim(removed func(*keptCommand)) {
	for !q.empty() && q.list[q.head].done {
		removed(&q.list[q.head])
		q.head++
	}
	if q.empty() {
		*q = commands{list: q.list[:0], data: q.data[:0]}
		return
	}

	// Moving the rest only when it is the smaller part keeps the cost for each command constant.
	if q.head > len(q.list)/2 {
		q.list = q.list[:copy(q.list, q.all())]
		q.head = 0
	}
	if unused := q.list[q.head].offset - q.dropped; unused > uint64(len(q.data))/2 {
		q.data = q.data[:copy(q.data, q.data[unused:])]
		q.dropped += unused
	}
}
