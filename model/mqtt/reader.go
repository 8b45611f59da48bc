package mqtt

import (
	"weir/model/fields"
	"weir/model/mqtt/internal/codec"
)

// Reader identifies a user and its permissions to subscribe. The zero value is unknown.
type Reader struct {
	// User and Permissions are a checksum of each.
	User, Permissions uint32
	// Digests are zero in a subscription that was made before rules.MQTTChecksUsers, or has been restored from a backup.
	Digests Digests
}

// Digests are cryptographic hashes of a user and of its permissions. Unlike with checksums, nobody can choose a name that matches another.
type Digests struct{ User, Permissions uint64 }

// digestsFollow is set in the encoded User of a Reader that has Digests.
const digestsFollow = 1 << 32

// Append appends the encoding of the reader.
func (r Reader) Append(dst []byte) []byte {
	if r.Digests == (Digests{}) {
		return codec.AppendUvarints(dst, uint64(r.User), uint64(r.Permissions))
	}
	return codec.AppendUvarints(dst, uint64(r.User)|digestsFollow, uint64(r.Permissions), r.Digests.User, r.Digests.Permissions)
}

// ReadReader decodes the output of Reader.Append.
func ReadReader(r *fields.Reader) Reader {
	user := r.Uvarint()
	reader := Reader{User: uint32(user), Permissions: uint32(r.Uvarint())}
	if user&digestsFollow != 0 {
		reader.Digests = Digests{User: r.Uvarint(), Permissions: r.Uvarint()}
	}
	return reader
}

// withoutDigests returns the reader as every release can decode it.
func (r Reader) withoutDigests() Reader { return Reader{User: r.User, Permissions: r.Permissions} }

func (r Reader) bothHaveDigests(other Reader) bool {
	return r.Digests != Digests{} && other.Digests != Digests{}
}

func (r Reader) sameUser(other Reader) bool {
	return r.User == other.User && (!r.bothHaveDigests(other) || r.Digests.User == other.Digests.User)
}

func (r Reader) samePermissions(other Reader) bool {
	return r.Permissions == other.Permissions && (!r.bothHaveDigests(other) || r.Digests.Permissions == other.Digests.Permissions)
}
