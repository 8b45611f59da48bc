package subs

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"strings"

	"weir/model/jsapi"
)

// A queue group belongs to its account. But the members of an importing account listen in the exporter's table, where they would take
// messages from the exporter's group of the same name, and from those of other importers. So they have a marked name there. Other servers
// and leaf nodes treat it as any other group:
//
//	account   subscribes as   group in the table of shop
//	shop      workers         workers
//	billing   workers         workers~import~<hash of "billing">
//	audit     workers         workers~import~<hash of "audit">
//
// The deliveries of consumers are the exception, because a consumer promises that only one member of its deliver group gets each of them.
// For a delivery the three groups above are one, and between servers it names that group without a mark.

// An importer's mark is markPrefix and markDigits hexadecimal digits. It is part of the protocols of routes and of leaf connections.
const (
	markPrefix = "~import~"
	markDigits = 16
	markBytes  = len(markPrefix) + markDigits
)

// importerDigits returns the digits that stand for an account. They do not reveal its name to the exporter's leaf nodes.
func importerDigits(account string) string {
	sum := sha256.Sum256([]byte(account))
	return fmt.Sprintf("%x", sum[:markDigits/2])
}

// IsMarked reports whether a queue group is that of an importing account. Clients must not join such a group.
func IsMarked[T string | []byte](queue T) bool {
	at := len(queue) - markBytes
	if at <= 0 || string(queue[at:at+len(markPrefix)]) != markPrefix {
		return false
	}
	// A leaf node chooses how the group of its cluster is named. With a mark, that could pass for the group of another cluster.
	return string(queue[:len(SpokeGroupPrefix)]) != SpokeGroupPrefix
}

// Unmarked returns the name under which the members of a queue group have subscribed. A group has one mark for each import on its way.
func Unmarked[T string | []byte](queue T) T {
	for IsMarked(queue) {
		queue = queue[:len(queue)-markBytes]
	}
	return queue
}

// isDelivery reports whether a consumer has sent the message. Clients cannot give their messages such a reply subject.
func (m *Message) isDelivery() bool { return jsapi.IsAck(m.Reply) }

// NameFor returns the name by which a message tells another server that it is for a queue group.
func NameFor[T string | []byte](m *Message, queue T) T {
	if IsMarked(queue) && m.isDelivery() {
		return Unmarked(queue)
	}
	return queue
}

// queueThere returns the queue group of a shadow.
func (i *imported) queueThere(queue string) string {
	switch {
	case strings.HasPrefix(queue, SpokeGroupPrefix):
		// Not even for deliveries may a leaf node of the importer compete with the streams of another account.
		return queue + "." + i.digits
	case queue == "" || i.Importer == i.Exporter:
		return queue
	default:
		return queue + markPrefix + i.digits
	}
}

// AppendImportedGroups appends those of Message.Groups that are groups of an importing account, under the names that they have there.
func (t *Table) AppendImportedGroups(dst, groups []byte, exporter *Table) []byte {
	if t == exporter {
		return append(dst, groups...)
	}
	if len(groups) == 0 || len(t.imports.active) == 0 {
		return dst
	}

	start, digits := len(dst), t.imports.active[0].digits
	for name := range bytes.SplitSeq(groups, []byte{' '}) {
		if !IsMarked(name) || string(name[len(name)-markDigits:]) != digits {
			continue
		}
		if len(dst) > start {
			dst = append(dst, ' ')
		}
		dst = append(dst, name[:len(name)-markBytes]...)
	}
	return dst
}
