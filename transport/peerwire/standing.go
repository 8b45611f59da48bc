package peerwire

import (
	"encoding/json"
	"fmt"

	"weir/spec/ident"
)

// Standing is what a server says of its catalog, so that servers with different catalogs agree on which one gives way.
type Standing struct {
	// Servers is the number of servers that the catalog lists, and Formed says that all its founders have joined it.
	Servers int  `json:"servers,omitempty"`
	Formed  bool `json:"formed,omitempty"`
	// Streams says that the catalog or the server's disk has any.
	Streams bool `json:"streams,omitempty"`
	// Outside says that the server has given way to another catalog, or that a rescue has given it up.
	Outside bool `json:"outside,omitempty"`
}

// ParseIntroduction reads and checks the payload of a Join frame from a server.
func ParseIntroduction(payload []byte, from ident.Server) (*Hello, error) {
	hello := &Hello{}
	if err := json.Unmarshal(payload, hello); err != nil {
		return nil, fmt.Errorf("%w: introduction: %w", ErrMalformed, err)
	}
	if err := hello.Check(); err != nil {
		return nil, err
	}
	if hello.ID != from {
		return nil, fmt.Errorf("%w: introduction of another server", ErrMalformed)
	}
	return hello, nil
}
