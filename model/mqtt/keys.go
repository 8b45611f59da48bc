package mqtt

import (
	"cmp"
	"encoding/binary"
	"slices"

	"weir/model/fields"
	"weir/model/rules"
)

// Key stands for a topic or a publisher. Messages that have one in common stay in order. It is a hash, and a collision only makes a
// message wait. Checkpoints store keys, so the hashes must never change.
type Key uint64

// Keys are those of the topic and of the publisher of a message, in this order.
type Keys [2]Key

const (
	// anyKey stands in for the keys of a message from before rules.MQTTKeyedOrder, which nothing overtakes.
	anyKey Key = 0
	// ForeignPublisher stands for all MQTT clients of other accounts and systems, whose ids do not travel with their messages.
	ForeignPublisher Key = clientBit
	// formerPublisher is that of a message whose publisher is not known any more.
	formerPublisher Key = clientBit + 1

	// clientBit is the highest bit in the key of a client, which has to fit subs.Message.Publisher.
	clientBit = 1 << 47
	// crossedBit is set in the key of a client whose message has come from a leaf queue. Only further leaf queues tell those clients apart,
	// because their messages at QoS 0 arrive without a key.
	crossedBit = 1 << 48
)

// TopicKey returns the key of a subject.
func TopicKey(subject []byte) Key { return Key(hashBytes(subject) | 1<<63) }

func (k Key) ofTopic() bool { return k>>63 != 0 }

// ClientKey returns the key of a client id.
func ClientKey(clientID string) Key { return Key(hashBytes([]byte(clientID))%clientBit | clientBit) }

// sequencesPerPage is the span of the sequences whose keys share a page, which is a section of the checkpoint.
const sequencesPerPage = 256

// keyed is the record of one held message in its page. A page ascends by sequences.
type keyed struct {
	seq  uint64
	keys Keys
}

func (k keyed) hash() uint64 { return hashOf(k.seq, uint64(k.keys[0]), uint64(k.keys[1])) }

func keySection(seq uint64) uint64 { return keySections | seq/sequencesPerPage&chunkMask }

func (t *Table) findKeys(seq uint64) (page []keyed, at int, found bool) {
	page = t.keys[keySection(seq)]
	at, found = slices.BinarySearchFunc(page, seq, func(k keyed, seq uint64) int { return cmp.Compare(k.seq, seq) })
	return page, at, found
}

// KeysOf returns the keys of a held message.
func (t *Table) KeysOf(seq uint64) Keys {
	keys := t.exactKeysOf(seq)
	if keys[1]&crossedBit != 0 {
		keys[1] = ForeignPublisher
	}
	return keys
}

// exactKeysOf is KeysOf for a leaf queue.
func (t *Table) exactKeysOf(seq uint64) Keys {
	if page, at, found := t.findKeys(seq); found {
		return page[at].keys
	}
	return Keys{anyKey, anyKey}
}

// setKeys records the keys of a message that is in no queue, unless it has some.
func (t *Table) setKeys(seq uint64, subject []byte, publisher Key) {
	page, at, found := t.findKeys(seq)
	if found || !t.has(rules.MQTTKeyedOrder) {
		return
	}
	if page == nil {
		page, t.sparePage = t.sparePage, nil
	}

	k := keyed{seq: seq, keys: Keys{TopicKey(subject), publisher}}
	t.keys[keySection(seq)] = slices.Insert(page, at, k)
	t.sum += k.hash()
	t.stream.Changed(keySection(seq))
}

// dropKeys undoes setKeys.
func (t *Table) dropKeys(seq uint64) {
	page, at, found := t.findKeys(seq)
	if !found {
		return
	}
	section := keySection(seq)
	t.sum -= page[at].hash()
	t.stream.Changed(section)

	const smallPage = 16
	switch page = slices.Delete(page, at, at+1); {
	case len(page) == 0:
		delete(t.keys, section)
		t.sparePage = page
	case cap(page) > smallPage*len(page):
		t.keys[section] = slices.Clone(page) // a retained message may stay for years
	default:
		t.keys[section] = page
	}
}

func appendKeys(dst []byte, page []keyed) []byte {
	previous := uint64(0)
	for _, k := range page {
		dst = binary.AppendUvarint(dst, k.seq-previous)
		dst = binary.AppendUvarint(binary.LittleEndian.AppendUint64(dst, uint64(k.keys[0])), uint64(k.keys[1]))
		previous = k.seq
	}
	return dst
}

func (t *Table) readKeys(r *fields.Reader, section uint64) {
	for previous := uint64(0); r.Len() > 0; {
		k := keyed{seq: previous + r.Uvarint(), keys: Keys{Key(r.Fixed64()), Key(r.Uvarint())}}
		if k.seq <= previous || keySection(k.seq) != section {
			r.Fail()
		}

		t.keys[section] = append(t.keys[section], k)
		t.sum += k.hash()
		previous = k.seq
	}
}
