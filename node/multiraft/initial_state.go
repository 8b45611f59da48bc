package multiraft

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"

	"weir/disk/wal"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/node/event"
	"weir/node/replica"
	"weir/spec/ident"
)

// This file determines the initial state of a stream replica: from its log if it has one, otherwise from the catalog.

// Bootstrap is the metadata that a stream's group writes with its first append: its initial catalog entry and members. Replay must start from
// this configuration, not the latest, or old messages would be checked against newer limits.
type Bootstrap struct {
	Account string          `json:"account"`
	Name    string          `json:"name"`
	Created int64           `json:"created"`
	Version uint64          `json:"version"`
	Config  json.RawMessage `json:"config"`
	// Replica is the Raft id of the replica whose log this is, Members are the first members of the group.
	Replica uint64           `json:"replica"`
	Members []replica.Member `json:"members"`
}

// InitialState is the initial state of a stream's state machine and replica.
type InitialState struct {
	// Config and Version are the configuration of the machine.
	Config  *jsapi.StreamConfig
	Version uint64
	// Replica is the Raft id of the replica, Members are those of its group.
	Replica uint64
	Members []replica.Member
	// Data is the encoded Birth.
	Data []byte
	// Stale is set if the existing log belongs to an earlier replica.
	Stale bool
}

// aloneID is the Raft id of the replica of a stream in a catalog that knows no servers.
const aloneID = 1

// bootstrapOf returns the initial state of the stream on a server. It comes from the log, or from the catalog entry if the log is missing or stale.
// The error wraps wal.ErrCorrupt if the log has the group but not its metadata.
func bootstrapOf(entry *meta.Stream, server ident.Server, found *event.Group) (InitialState, error) {
	mine := uint64(aloneID)
	if r, ok := entry.On(server); ok {
		mine = r.ID
	}
	if found != nil {
		if len(found.Log.Meta) == 0 {
			// Every group writes its metadata first, so this is damage. Starting afresh would delete the group's data.
			return InitialState{}, fmt.Errorf("the log holds the group without its description: %w", wal.ErrCorrupt)
		}
		var b Bootstrap
		if err := json.Unmarshal(found.Log.Meta, &b); err != nil {
			return InitialState{}, fmt.Errorf("description of the group in the log: %w", err)
		}
		if b.Account != entry.Account || b.Name != entry.Name || b.Created != entry.Created {
			return InitialState{}, fmt.Errorf("the log holds stream '%s > %s' in the place of '%s > %s'",
				b.Account, b.Name, entry.Account, entry.Name)
		}
		if b.Replica == mine {
			config, err := jsapi.ParseStreamConfig(b.Config)
			if err != nil {
				return InitialState{}, fmt.Errorf("configuration of the stream in the log: %w", err)
			}
			return InitialState{config, b.Version, mine, b.Members, found.Log.Meta, false}, nil
		}
	}
	b := Bootstrap{Account: entry.Account, Name: entry.Name, Created: entry.Created, Version: 1, Config: entry.InitialJSON, Replica: mine}
	for _, r := range entry.InitialReplicas {
		b.Members = append(b.Members, replica.Member{ID: r.ID, Server: r.Server})
	}
	if len(b.Members) == 0 {
		b.Members = []replica.Member{{ID: aloneID, Server: server}}
	}
	config := entry.Config
	if !bytes.Equal(entry.InitialJSON, entry.JSON) {
		var err error
		if config, err = jsapi.ParseStreamConfig(b.Config); err != nil {
			return InitialState{}, fmt.Errorf("first configuration of the stream: %w", err)
		}
	}
	// Marshal would scan the configuration once more, which is slow if it is large.
	b.Config = nil
	data, err := json.Marshal(&b)
	head, tail, _ := bytes.Cut(data, []byte(`"config":null`))
	data = slices.Concat(head, []byte(`"config":`), entry.InitialJSON, tail)
	return InitialState{config, 1, mine, b.Members, data, found != nil}, err
}

// bootstrapAhead reports whether a log belongs to a newer replica than the one that the catalog places on a server. Replica ids only increase.
func bootstrapAhead(entry *meta.Stream, server ident.Server, found *event.Group) bool {
	mine, here := entry.On(server)
	if !here || found == nil || len(found.Log.Meta) == 0 {
		return false
	}
	var b Bootstrap
	return json.Unmarshal(found.Log.Meta, &b) == nil && b.Created == entry.Created && b.Replica > mine.ID
}
