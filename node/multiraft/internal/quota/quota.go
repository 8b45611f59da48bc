// Package quota sums the bytes that streams hold, for each account and for this server, and decides whether another
// message fits.
//
// The totals are updated incrementally, so a publish never iterates over streams. Proposed messages count before they are applied, so
// asynchronous publishers cannot overshoot a limit.
package quota

import (
	"weir/model/jsapi"
	"weir/spec/assert"
)

// Sum is a number of bytes by storage type.
type Sum [2]uint64

// Of returns the bytes in one storage type.
func (s *Sum) Of(storage jsapi.StorageType) uint64 { return s[storage] }

// Use is the storage usage of one stream.
type Use struct {
	// Storage is where its messages are.
	Storage jsapi.StorageType
	// Bytes is the size of one replica, including proposed messages.
	Bytes uint64
	// Replicas is how many replicas the account pays for; 0 for a stream that does not count.
	Replicas uint64
	// Here says that this server has a replica.
	Here bool
}

// Book holds the sums of one server. The zero value is ready to use.
type Book struct {
	// Server is the total of the replicas on this server.
	Server Sum
}

// Change replaces the use of a stream of the account in all sums.
func (b *Book) Change(account *Sum, was *Use, now Use) {
	if *was == now {
		return
	}
	if was.Here {
		take(&b.Server, was.Storage, was.Bytes)
	}
	take(account, was.Storage, was.Bytes*was.Replicas)
	if now.Here {
		b.Server[now.Storage] += now.Bytes
	}
	account[now.Storage] += now.Bytes * now.Replicas
	*was = now
}

func take(from *Sum, storage jsapi.StorageType, bytes uint64) {
	assert.True(from[storage] >= bytes, "a sum holds what is taken from it", from[storage], bytes)
	from[storage] -= bytes
}

// Check returns an error if a message of the given size exceeds a limit. As in the reference server, an account never exceeds its limit,
// while a server rejects messages once it is over its limit. max_bytes reservations and discard policies are not considered.
func (b *Book) Check(account *Sum, of *Use, size uint64, limits *jsapi.Limits) *jsapi.Error {
	most := limits.Account.MaxStore
	if of.Storage == jsapi.MemoryStorage {
		most = limits.Account.MaxMemory
	}
	if b.OverLimit(of.Storage, limits) {
		return jsapi.CodeInsufficientResources.Err()
	}
	if most >= 0 && account[of.Storage]+size*max(of.Replicas, 1) > uint64(most) {
		return jsapi.CodeAccountResourcesExceeded.Err()
	}
	return nil
}

// OverLimit reports whether the server exceeds its limit for a type of storage.
func (b *Book) OverLimit(storage jsapi.StorageType, limits *jsapi.Limits) bool {
	most := limits.ServerMaxStore
	if storage == jsapi.MemoryStorage {
		most = limits.ServerMaxMemory
	}
	return most > 0 && b.Server[storage] > uint64(most)
}
