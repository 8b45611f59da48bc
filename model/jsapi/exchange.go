package jsapi

import (
	"maps"
	"strconv"
	"strings"

	"weir/spec/ident"
)

// An exchange gives a stream other contents without ever freeing its name. A hidden stream of the same name, the successor, is restored
// from an archive. Meanwhile the visible stream is held: it stores, removes and delivers nothing, so that the archive can have all that it
// has acknowledged. The catalog then puts the successor in its place, or else ends the hold.
//
// An exchange destroys what the archive lacks, so it takes the rights to delete and to restore the stream. A client first sends a
// TicketRequest to STREAM.DELETE, and then names the ticket in STREAM.RESTORE.

// TicketRequest is a body of STREAM.DELETE that deletes nothing. A server that does not know it refuses it, because it is not empty.
type TicketRequest struct {
	Exchange bool `json:"weir_exchange"`
}

// TicketResponse answers a TicketRequest.
type TicketResponse struct {
	Response
	// Ticket is valid until the stream is exchanged or the catalog gets a new leader.
	Ticket string `json:"weir_ticket"`
	// Label is that of the exchange from which the stream has come, or "".
	Label string `json:"weir_label,omitempty"`
}

// ExchangeRequest is the part of a RestoreRequest that asks for an exchange. The successor gets the configuration of the stream, and not
// that of the request.
type ExchangeRequest struct {
	Ticket string `json:"ticket"`
	// Label tells a later client what the exchange was for. It must pass ValidStageLabel.
	Label string `json:"label"`
	// Check only asks whether the exchange could begin. Sends then says that a consumer delivers to a subject or sends dead letters.
	Check bool `json:"check,omitempty"`
	Sends bool `json:"sends,omitempty"`
}

// successorPrefix begins the restore token of a successor. The group of the held stream, a colon and the label follow.
const successorPrefix = "succeeds:"

// ForSuccession is ForRestore for the successor of the stream in a group.
func (c *StreamConfig) ForSuccession(held ident.Group, label string) *StreamConfig {
	return c.ForRestore(successorPrefix + strconv.FormatUint(uint64(held), 10) + ":" + label)
}

// Succession returns the arguments of ForSuccession, or the group 0 if this is not the configuration of a hidden successor.
func (c *StreamConfig) Succession() (held ident.Group, label string) {
	token, succeeds := strings.CutPrefix(c.Metadata[metadataRestoring], successorPrefix)
	if !succeeds {
		return 0, ""
	}
	number, label, _ := strings.Cut(token, ":")
	group, _ := strconv.ParseUint(number, 10, 64) // only ForSuccession writes it
	return ident.Group(group), label
}

// IsSuccessor reports whether the stream is hidden until it takes the place of a held one.
func (c *StreamConfig) IsSuccessor() bool {
	return strings.HasPrefix(c.Metadata[metadataRestoring], successorPrefix)
}

// metadataHeld marks the configuration of a held stream. Its value says whether the stream was sealed before. Clients can not set it.
const metadataHeld = "_weir.held"

// Held reports whether the stream waits for its successor.
func (c *StreamConfig) Held() bool { return c.Sealed && c.Metadata[metadataHeld] != "" }

// ForHold returns a copy of c that is sealed until Released takes that back. Unlike an update, it changes no other setting.
func (c *StreamConfig) ForHold() *StreamConfig {
	held := *c
	held.Metadata = map[string]string{}
	maps.Copy(held.Metadata, c.Metadata)
	held.Metadata[metadataHeld], held.Sealed = strconv.FormatBool(c.Sealed), true
	return &held
}

// Released returns the configuration that a held stream had before, and c itself for any other. Clients and backups see only this one,
// because an application that wrote the seal back would make it permanent.
func (c *StreamConfig) Released() *StreamConfig {
	if !c.Held() {
		return c
	}
	plain := *c
	plain.Sealed = c.Metadata[metadataHeld] == "true"
	plain.Metadata = maps.Clone(c.Metadata)
	delete(plain.Metadata, metadataHeld)
	return &plain
}

// StreamHeld returns the error for a change that a held stream would lose. It has the code that clients know as temporary.
func StreamHeld() *Error {
	held := *CodeClusterNotAvail.Err()
	held.Description = "`weir restore --missing` is giving the stream its messages back; try again when that has ended"
	return &held
}
