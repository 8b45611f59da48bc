package meta

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"weir/model/command"
	"weir/model/jsapi"
	"weir/spec/assert"
	"weir/spec/ident"
)

// View is the proposer's view of the cluster. It travels in the command, because the state machine cannot observe the network. In the zero
// View every server is online.
type View struct {
	// Online lists the servers that the proposer can reach, including itself. Empty means all.
	Online []ident.Server `json:"online,omitempty"`
	// Leader is the server that leads the stream's group, or 0 if unknown.
	Leader ident.Server `json:"leader,omitempty"`
	// Cluster is the default cluster for placement. Empty means any.
	Cluster string `json:"cluster,omitempty"`
	// UniqueTag is the prefix of a tag that must differ between the servers of a stream, or empty.
	UniqueTag string `json:"unique_tag,omitempty"`
	// Rooms are those of the servers that have reported one; see room.go.
	Rooms map[ident.Server]Room `json:"rooms,omitempty"`
	// SizeOf, unless nil, returns the size of any stream in bytes. A command carries only Sizes; see WithSizes.
	SizeOf func(ident.Group) int64 `json:"-"`
	Sizes  map[ident.Group]int64   `json:"sizes,omitempty"`
}

// reaches reports whether a server is online.
func (v *View) reaches(server ident.Server) bool {
	return len(v.Online) == 0 || slices.Contains(v.Online, server)
}

// proposal is the JSON argument of CreateStream, UpdateStream, PlaceStream and RemoveServer.
type proposal struct {
	Config *jsapi.StreamConfig `json:"config,omitempty"`
	Limits jsapi.Limits        `json:"limits"`
	View   View                `json:"view"`
	Server ident.Server        `json:"server,omitempty"` // PlaceStream: the server to leave
	Tags   []string            `json:"tags,omitempty"`   // PlaceStream: further tags of the server that takes its place

	Replica uint64 `json:"replica,omitempty"` // PlaceStream: the replica to replace in place
	Cancel  bool   `json:"cancel,omitempty"`  // PlaceStream: cancel the move in progress
	Rescue  bool   `json:"rescue,omitempty"`  // RemoveServer: all servers that are offline are lost
	Ban     bool   `json:"ban,omitempty"`     // RemoveServer: the server, which is removed already, is lost

	Shelve     ident.Group `json:"shelve,omitempty"`      // PlaceStream: the group of the stranded stream to shelve
	ForRestore bool        `json:"for_restore,omitempty"` // PlaceStream: see Shelved.ForRestore

	Keeps         bool     `json:"keeps,omitempty"` // UpdateStream: see View.UpdateKeeping
	Kept          []string `json:"kept,omitempty"`
	KeepsReplicas bool     `json:"keeps_replicas,omitempty"`

	// taken, if not nil, says whether the subjects of Config overlap those of another stream. See Machine.Work.
	taken *bool
	// json, if not nil, is the canonical form of encoded, a shallow copy of Config.
	json    []byte
	encoded jsapi.StreamConfig
}

// LongList implements longlist.Holder.
func (p *proposal) LongList() (name string, list *[]string) { return p.Config.LongList() }

// configJSON returns the canonical form of Config. The checks of a command can change its flags.
func (p *proposal) configJSON() []byte {
	if p.json == nil || !reflect.DeepEqual(&p.encoded, p.Config) {
		p.json, p.encoded = p.Config.AppendJSON(nil), *p.Config
	}
	return p.json
}

// registration is the JSON argument of RegisterServer.
type registration struct {
	Server Server `json:"server"`
	View   View   `json:"view"`
}

// Create returns the command that adds a stream with a normalized configuration.
func (v *View) Create(account string, config *jsapi.StreamConfig, limits *jsapi.Limits) command.Command {
	p := proposal{Config: config, Limits: *limits, View: *v}
	return command.CreateStreamArgs{Account: account, Name: config.Name, Proposal: jsapi.AppendJSON(nil, &p)}.Command()
}

// Update returns the command that changes a stream to a normalized configuration. v.Leader should be set, so that scaling down keeps the
// leader, and v should have the size of the stream; see WithSizes.
func (v *View) Update(account string, config *jsapi.StreamConfig, limits *jsapi.Limits) command.Command {
	return updateCommand(account, &proposal{Config: config, Limits: *limits, View: *v})
}

// Kept says what the proposer of an update has taken from the stream's configuration, because the request did not name it.
type Kept struct {
	// Keys are weir.* keys of the metadata.
	Keys []string
	// Replicas stands for the number of replicas. It needs rules.UpdatesKeepReplicas.
	Replicas bool
}

// UpdateKeeping is Update for a request that keeps what it does not name. The command fails with jsapi.ExtensionsChanged if what it keeps
// is out of date. It needs rules.UpdatesKeepExtensions.
func (v *View) UpdateKeeping(account string, config *jsapi.StreamConfig, kept Kept, limits *jsapi.Limits) command.Command {
	return updateCommand(account, &proposal{Config: config, Limits: *limits, View: *v, Keeps: true, Kept: kept.Keys, KeepsReplicas: kept.Replicas})
}

func updateCommand(account string, p *proposal) command.Command {
	return command.UpdateStreamArgs{Account: account, Name: p.Config.Name, Proposal: jsapi.AppendJSON(nil, p)}.Command()
}

// MoveReplica returns the command that moves a stream's replica from a server to another one.
func (v *View) MoveReplica(s *Stream, server ident.Server) command.Command {
	return v.MoveReplicaTo(s, server, nil)
}

// MoveReplicaTo is MoveReplica to a server that matches the tags, besides those of the stream's placement. Tags need rules.MoveHasTags.
func (v *View) MoveReplicaTo(s *Stream, server ident.Server, tags []string) command.Command {
	p := proposal{View: *v.WithSizes(s.Group), Server: server, Tags: tags}
	return command.PlaceStreamArgs{Account: s.Account, Name: s.Name, Proposal: jsapi.AppendJSON(nil, &p)}.Command()
}

// Replace returns the command that replaces a damaged replica with a new one on the same server.
func (v *View) Replace(s *Stream, replica uint64) command.Command {
	p := proposal{View: *v, Replica: replica}
	return command.PlaceStreamArgs{Account: s.Account, Name: s.Name, Proposal: jsapi.AppendJSON(nil, &p)}.Command()
}

// CancelMove returns the command that takes back a stream's move in progress.
func CancelMove(s *Stream) command.Command {
	return command.PlaceStreamArgs{Account: s.Account, Name: s.Name, Proposal: jsapi.AppendJSON(nil, &proposal{Cancel: true})}.Command()
}

// Register returns the command that adds or updates a server. It replaces an offline server with the same name.
func (v *View) Register(s *Server) command.Command {
	return command.RegisterServerArgs{
		Registration: jsapi.AppendJSON(nil, registration{Server: *s, View: *v}),
	}.Command()
}

// Remove returns the command that takes a server out of the cluster.
func (v *View) Remove(server ident.Server) command.Command {
	return command.RemoveServerArgs{
		Server: server, Proposal: jsapi.AppendJSON(nil, proposal{View: *v}),
	}.Command()
}

// Delete returns the command that removes the stream of the group.
func Delete(s *Stream) command.Command {
	return command.DeleteStreamArgs{
		Account: s.Account, Name: s.Name, Group: s.Group,
	}.Command()
}

// Converged returns the command with which a group's leader reports that the membership matches a placement version. The view is used to
// place replicas that are still missing.
func (v *View) Converged(group ident.Group, placement uint64) command.Command {
	return command.ConvergeArgs{Group: group, Placement: placement, View: jsapi.AppendJSON(nil, v.WithSizes(group))}.Command()
}

// Form returns the command with which the catalog's leader reports that all founding servers have joined.
func Form() command.Command { return command.Command{Kind: command.FormCatalog} }

// CheckForwarded validates a command that another server asks the catalog's leader to propose. Once committed, a malformed command
// would stop every replica, again at each restart. Only the kinds that servers issue on their own are accepted.
func CheckForwarded(c *command.Command) (err error) {
	switch a := c.Args.(type) {
	case command.RegisterServerArgs:
		var r registration
		if err = json.Unmarshal(a.Registration, &r); err == nil && r.Server.ID == 0 {
			err = errors.New("the server has no ID")
		}
	case command.ConvergeArgs:
		if len(a.View) > 0 {
			err = json.Unmarshal(a.View, new(View))
		}
	case command.PlaceStreamArgs:
		err = json.Unmarshal(a.Proposal, new(proposal))
	case command.RemoveServerArgs:
		var p proposal
		err = json.Unmarshal(a.Proposal, &p)
		if err == nil && (!p.Ban || p.Rescue) {
			err = errors.New("servers forward only bans")
		}
	case command.RedistributeArgs:
		var r redistribution
		err = json.Unmarshal(a.Proposal, &r)
		if err == nil && r.Action != pinLeader {
			err = errors.New("servers forward only pins")
		}
	default:
		if c.Kind != command.FormCatalog {
			err = errors.New("servers do not forward this kind")
		}
	}
	if err != nil {
		return fmt.Errorf("%w: forwarded %v: %w", command.ErrMalformed, c.Kind, err)
	}
	return nil
}

func parseProposal(data []byte) *proposal {
	var p proposal
	err := jsapi.Unmarshal(data, &p)
	assert.True(err == nil, "a proposal in the meta log can be read", uint64(len(data)))
	p.Config.KeepSpelling(data)
	return &p
}

// parseView decodes the view of a Converge command. Older logs have none.
func parseView(data []byte) *View {
	var v View
	if len(data) > 0 {
		err := json.Unmarshal(data, &v)
		assert.True(err == nil, "a view in the meta log can be read", uint64(len(data)))
	}
	return &v
}

func parseRegistration(data []byte) *registration {
	var r registration
	err := json.Unmarshal(data, &r)
	assert.True(err == nil && r.Server.ID != 0, "a registration in the meta log can be read", uint64(len(data)))
	return &r
}
