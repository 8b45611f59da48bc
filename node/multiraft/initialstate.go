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

// StreamMetadata is what a stream's replica writes with its first append: the initial catalog entry and members. Replay must start from
// this configuration, not the latest, or old messages would be checked against newer limits.
type StreamMetadata struct {
	Account string          `json:"account"`
	Name    string          `json:"name"`
	Created int64           `json:"created"`
	Version uint64          `json:"version"`
	Config  json.RawMessage `json:"config"`
	// Replica is the Raft id of the replica whose log this is, Members are the first members of the group.
	Replica uint64           `json:"replica"`
	Members []replica.Member `json:"members"`
	// Marks are added later, if at all.
	Marks Marks `json:"marks,omitzero"`
}

// initialState is the state of a stream's machine and replica before the first entry.
type initialState struct {
	config   *jsapi.StreamConfig
	version  uint64 // of config
	replica  uint64 // Raft id
	members  []replica.Member
	metadata []byte // the encoded StreamMetadata
	staleLog bool   // the existing log belongs to an earlier replica
}

const (
	// aloneID is the Raft id of the replica of a stream in a catalog that knows no servers.
	aloneID = 1
	// initialVersion is the version of a stream's first configuration.
	initialVersion = 1
)

// initialStateOf returns the initial state of the stream on a server. It comes from the log, or from the catalog entry if the log is
// missing or stale. The error wraps wal.ErrCorrupt if the log has the group but not its metadata.
func initialStateOf(entry *meta.Stream, server ident.Server, found *event.Group) (initialState, error) {
	id := uint64(aloneID)
	if r, ok := entry.On(server); ok {
		id = r.ID
	}
	if found == nil || matchesCatalog(entry, server, id, found) {
		return initialStateFromCatalog(entry, server, id)
	}
	m, err := parseMetadata(entry, found.Log.Meta)
	if err != nil {
		return initialState{}, err
	}
	if m.Replica != id {
		initial, err := initialStateFromCatalog(entry, server, id)
		initial.staleLog = true
		return initial, err
	}
	config, err := jsapi.ParseStreamConfig(m.Config)
	if err != nil {
		return initialState{}, fmt.Errorf("configuration of the stream in the log: %w", err)
	}
	return initialState{config: config, version: m.Version, replica: id, members: m.Members, metadata: found.Log.Meta}, nil
}

// parseMetadata decodes the metadata in a log, and checks that it is that of the stream.
func parseMetadata(entry *meta.Stream, data []byte) (*StreamMetadata, error) {
	if len(data) == 0 {
		// Every group writes its metadata first, so this is damage. Starting afresh would delete the group's data.
		return nil, fmt.Errorf("the log holds the group without its description: %w", wal.ErrCorrupt)
	}
	m := new(StreamMetadata)
	if err := json.Unmarshal(data, m); err != nil {
		return nil, fmt.Errorf("description of the group in the log: %w", err)
	}
	if m.Account != entry.Account || m.Name != entry.Name || m.Created != entry.Created {
		return nil, fmt.Errorf("the log holds stream '%s > %s' in the place of '%s > %s'", m.Account, m.Name, entry.Account, entry.Name)
	}
	return m, nil
}

// initialStateFromCatalog returns the initial state of a new replica with the given Raft id.
func initialStateFromCatalog(entry *meta.Stream, server ident.Server, id uint64) (initialState, error) {
	initial := initialState{config: entry.Config, version: initialVersion, replica: id, members: initialMembers(entry, server)}
	if !bytes.Equal(entry.InitialJSON, entry.JSON) {
		config, err := jsapi.ParseStreamConfig(entry.InitialJSON)
		if err != nil {
			return initialState{}, fmt.Errorf("first configuration of the stream: %w", err)
		}
		initial.config = config
	}
	initial.metadata = encodeMetadata(entry, id, initial.members)
	return initial, nil
}

// initialMembers returns the first members of the stream's group.
func initialMembers(entry *meta.Stream, server ident.Server) []replica.Member {
	if len(entry.InitialReplicas) == 0 {
		return []replica.Member{{ID: aloneID, Server: server}}
	}
	members := make([]replica.Member, len(entry.InitialReplicas))
	for i, r := range entry.InitialReplicas {
		members[i] = replica.Member{ID: r.ID, Server: r.Server}
	}
	return members
}

// encodeMetadata returns the StreamMetadata of a new replica with the given Raft id.
func encodeMetadata(entry *meta.Stream, id uint64, members []replica.Member) []byte {
	// The configuration is spliced in, because Marshal would scan it once more, which is slow if it is large.
	data := jsapi.AppendJSON(nil, &StreamMetadata{
		Account: entry.Account, Name: entry.Name, Created: entry.Created, Version: initialVersion, Replica: id, Members: members,
	})
	head, tail, _ := bytes.Cut(data, []byte(`"config":null`))
	return slices.Concat(head, []byte(`"config":`), entry.InitialJSON, tail)
}

// matchesCatalog reports whether a log holds the very metadata that a new replica with the given Raft id would write. Most logs do, and
// comparing costs a fraction of decoding, which would dominate a start with many streams.
func matchesCatalog(entry *meta.Stream, server ident.Server, id uint64, found *event.Group) bool {
	return bytes.Equal(found.Log.Meta, encodeMetadata(entry, id, initialMembers(entry, server)))
}

// logIsBehind reports whether a log belongs to an older replica than the one that the catalog places on a server.
func logIsBehind(entry *meta.Stream, server ident.Server, found *event.Group) bool {
	mine, here := entry.On(server)
	var m StreamMetadata
	return here && json.Unmarshal(found.Log.Meta, &m) == nil && m.Created == entry.Created && m.Replica < mine.ID
}

// logIsAhead reports whether a log belongs to a newer replica than the one that the catalog places on a server. Replica ids only increase.
func logIsAhead(entry *meta.Stream, server ident.Server, found *event.Group) bool {
	mine, here := entry.On(server)
	if !here || found == nil || len(found.Log.Meta) == 0 || matchesCatalog(entry, server, mine.ID, found) {
		return false
	}
	var m StreamMetadata
	return json.Unmarshal(found.Log.Meta, &m) == nil && m.Created == entry.Created && m.Replica > mine.ID
}
