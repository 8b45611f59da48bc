package invariant

import (
	"fmt"
	"path"
	"slices"
	"strconv"

	"weir/disk/memfs"
	"weir/disk/msgstore"
	"weir/disk/vfs"
	"weir/sim/internal/canary"
	"weir/sim/internal/excuse"
	"weir/spec/ident"
)

// Unerased searches the files of all running servers, and describes a copy of an erased message that a server has yet to remove. It
// returns "" if there is none.
func (ch *Checker) Unerased() string {
	return ch.search(func(*Monitor, erasure) bool { return true })
}

// ErasureCompleted checks the answer to a client that the removed messages of a stream are erased, as the entry at an index has ordered.
// That answer promises more than the end of a run does: no replica may have them now.
func (ch *Checker) ErasureCompleted(group ident.Group, index uint64) {
	if !ch.erasures.wholly[applied{group, index}] {
		return // every server that has applied the entry was replaying its log, so the checker does not know the messages
	}
	survivor := ch.search(func(m *Monitor, e erasure) bool {
		if e.group != group || e.index > index || m.stream(group) == nil || m.Catalog() == nil {
			return false
		}
		// A replica that was placed after the answer may be replaying the stream's history.
		entry := m.Catalog().ByGroup(group)
		return entry != nil && entry.Placement <= 1
	})
	if survivor != "" {
		ch.Violate("erasure-incomplete", "the erasure at entry %d was reported as complete, but %s", index, survivor)
	}
}

// search is Unerased for the messages that are due on each server.
func (ch *Checker) search(due func(*Monitor, erasure) bool) string {
	if len(ch.erasures.erased) == 0 || ch.waived {
		return ""
	}
	for _, m := range ch.machines {
		if m.Node == nil || m.Node.Storage() == nil {
			continue // it is down, or has no JetStream
		}

		// A disk that has corrupted, lost or misdirected a write may have a message where the server cannot know of it.
		if m.Rotten || m.Deceitful {
			ch.trace.SwitchOff(excuse.ErasuresOnCorruptDisk)
			continue
		}
		if text := m.unerased(due); text != "" {
			return text
		}
	}
	return ""
}

func (m *Monitor) unerased(due func(*Monitor, erasure) bool) string {
	// Reads of the disk itself would count as operations of the server, and could meet its faults.
	image := m.Disk.CrashUnder([]string{Dir + "/"}, memfs.KeepAll, 0)
	files, err := m.Decrypted(image)
	if err != nil {
		return fmt.Sprintf("the disk of node %d cannot be decrypted: %v", m.Index, err)
	}

	// The log sorts last and is cleaned last, so a search that comes too early ends soon.
	for _, name := range slices.Backward(slices.DeleteFunc(image.Files(Dir), isQuarantined)) {
		data, err := vfs.ReadFile(files, name)
		if err != nil {
			return fmt.Sprintf("%s on node %d cannot be searched: %v", name, m.Index, err)
		}
		for _, content := range contentsOf(name, data) {
			for found := range canary.In(content) {
				e, erased := m.checker.erasures.erased[string(found)]
				if !erased || !due(m, e) {
					continue
				}
				reason := m.whyHolds(name, string(found))
				if reason == "" {
					return fmt.Sprintf("%s on node %d has %v", name, m.Index, e)
				}
				m.checker.trace.CountExcuse(reason)
			}
		}
	}
	return ""
}

// contentsOf returns the bytes of a file. For a block it adds the decompressed parts of all messages, removed ones included.
func contentsOf(name string, data []byte) [][]byte {
	contents := [][]byte{data}

	// A block is in groups/GROUP/msgs, or in another directory of its group while a snapshot is being received.
	block, isBlock := msgstore.ParseFileName(path.Base(name))
	group, err := strconv.ParseUint(path.Base(path.Dir(path.Dir(name))), 16, 64)
	if !isBlock || err != nil {
		return contents
	}
	for _, message := range msgstore.Salvage(data, ident.Group(group), block, nil).Messages {
		contents = append(contents, message.Subject, message.Header, message.Payload)
	}
	return contents
}
