// Package ident defines the identifiers that all layers share. Each is a distinct type, so the compiler rejects a server where a group is
// meant, or a sequence where an identifier is meant. The package imports nothing, and every package may import it.
package ident

// Group identifies a Raft group: the catalog or one stream. The catalog assigns each new stream a new group, so a stream that is deleted and
// created again under the same name has a different one.
type Group uint64

// Conn identifies a client connection. It is never reused while the process runs; clients see it as client_id and cid.
type Conn uint64

// Server identifies a server. It is drawn at random when the data directory is created, so a wiped disk makes a new server. Zero means none.
type Server uint64

// Short returns the form that clients see as a peer id: eight letters and digits, as in the reference server.
func (s Server) Short() string {
	const digits = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
	var text [8]byte
	for i := range text {
		text[i] = digits[s%Server(len(digits))]
		s /= Server(len(digits))
	}
	return string(text[:])
}
