package mqtt

import (
	"weir/model/mqtt/internal/codec"
	"weir/model/mqtt/internal/held"
)

// Key stands for a topic or a publisher. Messages that have one in common stay in order.
type Key = held.Key

// Keys are those of the topic and of the publisher of a message, in this order.
type Keys = held.Keys

// ForeignPublisher stands for all MQTT clients of other accounts and systems, whose ids do not travel with their messages.
const ForeignPublisher = held.ForeignPublisher

// TopicKey returns the key of a subject. Checkpoints store keys, so the hashes must never change.
func TopicKey(subject []byte) Key { return Key(codec.HashBytes(subject) | held.TopicBit) }

// ClientKey returns the key of a client id.
func ClientKey(clientID string) Key {
	return Key(codec.HashBytes([]byte(clientID))%held.ClientBit | held.ClientBit)
}

// KeysOf returns the keys of a held message, as the sessions of clients see them.
func (t *Table) KeysOf(seq uint64) Keys { return t.held.Keys(seq).ForClients() }
