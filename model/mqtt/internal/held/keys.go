package held

import (
	"cmp"
	"encoding/binary"
	"slices"

	"weir/model/fields"
	"weir/model/mqtt/internal/codec"
)

// Key stands for a topic or a publisher. Messages that have one in common stay in order. It is a hash, and a collision only makes a
// message wait. Checkpoints store keys, so the hashes must never change.
type Key uint64

// Keys are those of the topic and of the publisher of a message, in this order.
type Keys [2]Key

const (
	// AnyKey stands in for the keys of a message from before rules.MQTTKeyedOrder, which nothing overtakes.
	AnyKey Key = 0
	// ForeignPublisher stands for all MQTT clients of other accounts and systems, whose ids do not travel with their messages.
	ForeignPublisher Key = ClientBit
	// FormerPublisher is the publisher of a message whose publisher is not known any more.
	FormerPublisher Key = ClientBit + 1
	// OperatorPublisher is the publisher of the tombstone with which an operator of this system removes a retained message.
	OperatorPublisher Key = ClientBit + 2

	// TopicBit is set in the key of each topic, and in no other key.
	TopicBit = 1 << 63
	// ClientBit is the highest bit in the key of a client, which has to fit subs.Message.Publisher.
	ClientBit = 1 << 47
	// CrossedBit is set in the key of a client whose message has come from a leaf queue.
	CrossedBit = 1 << 48
)

// ForClients returns the keys by which a client's session orders the message. Only leaf queues tell the clients of other systems apart,
// because the messages of those clients at QoS 0 reach a session without a key.
func (k Keys) ForClients() Keys {
	if k[1]&CrossedBit != 0 {
		k[1] = ForeignPublisher
	}
	return k
}

// SequencesPerPage is the span of the sequences whose keys share a page, which is a section of the checkpoint.
const SequencesPerPage = 256

// keyed is the record of one held message in its page. A page ascends by sequences.
type keyed struct {
	seq  uint64
	keys Keys
}

func (k keyed) hash() uint64 { return codec.Hash(k.seq, uint64(k.keys[0]), uint64(k.keys[1])) }

func keySection(seq uint64) uint64 {
	return codec.KeySections | seq/SequencesPerPage&codec.SectionNumberMask
}

// keyPages has the keys of the held messages.
type keyPages struct {
	// bySection has no empty page. sum adds up the hashes of all records.
	bySection map[uint64][]keyed
	sum       uint64
	// spare is an empty page, which saves an allocation when messages are released as fast as they come.
	spare []keyed
}

func (p *keyPages) find(seq uint64) (page []keyed, at int, found bool) {
	page = p.bySection[keySection(seq)]
	at, found = slices.BinarySearchFunc(page, seq, func(k keyed, seq uint64) int { return cmp.Compare(k.seq, seq) })
	return page, at, found
}

// set records the keys of a message that is in no queue, unless it has some.
func (p *keyPages) set(seq uint64, keys Keys, stream Stream) {
	page, at, found := p.find(seq)
	if found {
		return
	}
	if page == nil {
		page, p.spare = p.spare, nil
	}

	k := keyed{seq: seq, keys: keys}
	p.bySection[keySection(seq)] = slices.Insert(page, at, k)
	p.sum += k.hash()
	stream.Changed(keySection(seq))
}

// drop undoes set.
func (p *keyPages) drop(seq uint64, stream Stream) {
	page, at, found := p.find(seq)
	if !found {
		return
	}
	section := keySection(seq)
	p.sum -= page[at].hash()
	stream.Changed(section)

	const smallPage = 16
	switch page = slices.Delete(page, at, at+1); {
	case len(page) == 0:
		delete(p.bySection, section)
		p.spare = page
	case cap(page) > smallPage*len(page):
		p.bySection[section] = slices.Clone(page) // a retained message may stay for years
	default:
		p.bySection[section] = page
	}
}

func (p *keyPages) appendSection(dst []byte, section uint64) (_ []byte, exists bool) {
	page, previous := p.bySection[section], uint64(0)
	for _, k := range page {
		dst = binary.AppendUvarint(dst, k.seq-previous)
		dst = binary.AppendUvarint(binary.LittleEndian.AppendUint64(dst, uint64(k.keys[0])), uint64(k.keys[1]))
		previous = k.seq
	}
	return dst, page != nil
}

func (p *keyPages) readSection(r *fields.Reader, section uint64) {
	if p.bySection[section] != nil {
		r.Fail()
	}
	for previous := uint64(0); r.Len() > 0; {
		k := keyed{seq: previous + r.Uvarint(), keys: Keys{Key(r.Fixed64()), Key(r.Uvarint())}}
		if k.seq <= previous || keySection(k.seq) != section {
			r.Fail()
		}

		p.bySection[section] = append(p.bySection[section], k)
		p.sum += k.hash()
		previous = k.seq
	}
}
