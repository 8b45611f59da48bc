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

// Unmarked returns the interest under the unmarked name of its group. The marks move to the origin, so that the result does not replace the
// interest of another account's members.
func (i *Interest) Unmarked() Interest {
	unmarked := *i
	unmarked.Queue = Unmarked(i.Queue)
	unmarked.Origin += i.Queue[len(unmarked.Queue):]
	return unmarked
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

// GroupScope says whether the queue groups of a server reach across accounts. All tables of the server share one, which their owner sets.
type GroupScope struct {
	// State is the rule that is in force. After a change, the owner calls Table.RenameGroups for each table.
	State GroupState
	// Joined is set by the tables when a queue group gains a member in the state SharedGroups.
	Joined bool
}

// GroupState is a stage in the upgrade to rules.QueueGroupsPerAccount.
type GroupState uint8

// The states.
const (
	// SeparateGroups is the rule at the top of this file.
	SeparateGroups GroupState = iota
	// SharedGroups gives no group a mark, as the previous release does.
	SharedGroups
	// RenamedGroups is SeparateGroups for a moment after SharedGroups, while messages for the unmarked names can still be on their way.
	RenamedGroups
)

// queueThere returns the queue group of a shadow.
func (i *imported) queueThere(queue string, state GroupState) string {
	switch {
	case strings.HasPrefix(queue, SpokeGroupPrefix):
		// Not even for deliveries may a leaf node of the importer compete with the streams of another account.
		return queue + "." + i.digits
	case queue == "" || i.Importer == i.Exporter || state == SharedGroups:
		return queue
	default:
		return queue + markPrefix + i.digits
	}
}

// AppendImportedGroups appends those of Message.Groups that are groups of an importing account, under the names that they have there.
func (t *Table) AppendImportedGroups(dst, groups []byte, exporter *Table) []byte {
	if t == exporter || t.scope.State == SharedGroups {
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

// arrivedFor returns the group for which another server has sent a message, or nil.
func (r *router) arrivedFor(result *Result, queue []byte) *Group {
	g := result.groupNamed(string(queue))
	if g == nil && r.scope.State == RenamedGroups && result.marked {
		return result.acrossAccounts().groupNamed(string(queue)) // the sender has not heard of the new name yet
	}
	return g
}

// namesBeforeRenaming reports whether the far end of a link has sent a message for an importer's group before it has heard of the mark.
func (r *router) namesBeforeRenaming(result *Result, g *Group, m *Message) bool {
	if r.scope.State != RenamedGroups || !IsMarked(g.Name) || bytes.Contains(m.Groups, []byte(markPrefix)) {
		return false
	}
	former := g.Name[:len(g.Name)-markBytes]
	return m.Names(former) && result.groupNamed(former) == nil
}
