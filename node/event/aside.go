package event

import (
	"weir/disk/checkpoint"
	"weir/spec/ident"
)

// Aside describes how a replica becomes the data directory of a standalone server, in place of being deleted.
type Aside struct {
	Group ident.Group
	// Dir is the new directory, relative to the data directory; see AsideDir.
	Dir string
	// Meta replaces the metadata in the group's log.
	Meta []byte
	// Catalog is the checkpoint of the new directory's catalog, and CatalogMeta the metadata of its log.
	Catalog     checkpoint.Update
	CatalogMeta []byte
}

// AsideDir returns the Dir of a store, whose name ends with a hyphen and the group in hexadecimal.
func AsideDir(store string) string { return "set-aside/" + store + "/jetstream" }

// Position is a committed entry in the log of a group.
type Position struct {
	// Created is the stream's time of creation. A catalog that has gone back in time uses the ids of groups again.
	Created int64  `json:"created"`
	Term    uint64 `json:"term"`
	Index   uint64 `json:"index"`
	// Resumed is the last election that may have been among old volumes, as far as that is known.
	Resumed Election `json:"resumed,omitzero"`
}

// Election is the term of a leader, and the last index that its log had before.
type Election struct {
	Term  uint64 `json:"term"`
	After uint64 `json:"after"`
}
