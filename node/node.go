// Package node is one server: it joins the pure engine with its storage and runs both against a clock, a network and a
// disk.
//
// Each of the three interfaces has a real implementation (node/host, transport/tcp, disk/osfs) and a simulated one in sim. A node emits
// outputs in the order in which they arose and reads the clock once per batch of inputs. It is not safe for concurrent use.
//
// Other programs start a server with package embedded.
package node

import (
	"errors"
	"fmt"

	"weir/disk/record"
	"weir/disk/vfs"
	"weir/node/engine"
	"weir/node/event"
	"weir/node/storage"
)

// Clock tells the time.
type Clock interface {
	// Now returns the current time.
	Now() event.Time
	// Wake asks for a Woke input once the monotone time is at or after at. A later call replaces an earlier one.
	Wake(at int64)
}

// Network carries bytes to clients.
type Network interface {
	// Send writes output to connections. It takes ownership of the bytes, but not of the slice out.
	Send(out []event.ConnOut)
	// SendPeers sends frames to other servers. It takes ownership of the bytes, but not of the slice out.
	SendPeers(out []event.PeerOut)
	// Spare appends to dst the buffers that Send has finished writing, for reuse.
	Spare(dst [][]byte) [][]byte
}

// Worker runs storage operations.
type Worker interface {
	// Submit queues operations for Storage. Those of one queue (event.Op.Queue) run in order. The log may run beside the others; these
	// may run beside each other if storage.Options.Gate is set. Each one with a ticket yields a Done input.
	// Submit takes ownership of the data, but not of the slice ops.
	Submit(ops []event.Op)
}

// Env is the environment that a node runs in.
type Env struct {
	// Clock, Network and Worker are supplied by the host or the simulator.
	Clock   Clock
	Network Network
	Worker  Worker
	// Disk is the file system that holds the data directory.
	Disk vfs.FS
	// Log receives lines for the operator; nil drops them.
	Log func(event.LogLine)
	// Claims receives requests about the accounts of operators; nil drops them.
	Claims func(event.Claims)
	// EncodeS2, if not nil, takes the place of s2.Encode, whose bytes depend on the processor. Only the simulator sets it. Its blocks must
	// be valid Snappy too, because traces are sent in that format.
	EncodeS2 func(dst, src []byte) []byte
}

// Config is the configuration of a node.
type Config struct {
	// Engine is the configuration of the engine. Its Server is the identity that a new data directory gets; for one that
	// exists it is replaced by the directory's own.
	Engine engine.Config
	// Storage is how the data directory is used.
	Storage storage.Options
	// Dir is the data directory on Env.Disk; empty stands for its root.
	Dir string
	// VolumeBytes, unless 0, is the space that the data directory can have. The sizes of the log, of blocks and of the reserves for a full
	// disk then follow it, as far as they are not set.
	VolumeBytes int64
}

// Node is one server.
type Node struct {
	env     Env
	engine  *engine.Engine
	storage *storage.Storage
	out     event.Outputs
	inputs  [1]event.Input
}

// After a read error, startup is attempted PatienceMax times, PatienceNanos apart, before the data is treated as damaged
// (storage.Options.Patient). Waiting out a transient disk fault is safer than rebuilding from servers that may have the same fault.
const (
	PatienceMax   = 3
	PatienceNanos = int64(1e9)
)

// New opens the data directory, recovers what it holds, and starts the engine. Its first outputs are handed to env
// before New returns. Without JetStream no directory is opened.
func New(env Env, config Config) (*Node, error) {
	n := &Node{env: env}
	if config.Dir == "" {
		config.Dir = "."
	}
	config.Engine.EncodeS2, config.Storage.EncodeS2 = env.EncodeS2, env.EncodeS2
	var groups []event.Group
	if config.Engine.JetStream.Enabled {
		config.fitVolume()
		config.fitMemory()
		config.Storage.BlockBytes = config.Engine.JetStream.BlockBytes
		if config.Storage.NewServer == 0 {
			config.Storage.NewServer = config.Engine.Server
		}
		var err error
		n.storage, groups, err = storage.Open(env.Disk, config.Dir, config.Storage)
		if err != nil {
			return nil, fmt.Errorf("open data directory %q: %w", config.Dir, err)
		}
		config.Engine.Hidden = n.storage.Hidden()
		if err := config.Engine.Hidden; err != nil && config.Engine.Cluster.Name == "" {
			return nil, errors.Join(fmt.Errorf("open data directory %q: %w; restore it from a copy", config.Dir, err), n.storage.Close())
		}
		for _, err := range n.storage.Undeleted() {
			if env.Log != nil {
				env.Log(event.LogLine{Level: event.Warn, Text: "Could not " + err.Error()})
			}
		}
		config.Engine.Server = n.storage.Server()
		config.Engine.Replayer = n.storage.Replay()
		config.Engine.Now = env.Clock.Now
		config.Engine.Format = n.storage.Format()
		config.Engine.Witnessed = n.storage.Positions()
		config.Engine.BlockSecrets = record.NewSource(config.Storage.Seed.Derive("message blocks"))
	}
	var err error
	n.engine, err = engine.New(config.Engine, groups, env.Clock.Now(), &n.out)
	if err == nil && n.storage != nil {
		err = n.storage.Replay().End()
	}
	if err != nil {
		if n.storage != nil {
			err = errors.Join(err, n.storage.Close())
		}
		return nil, fmt.Errorf("start from data directory %q: %w", config.Dir, err)
	}
	n.deliver()
	return n, nil
}

// Engine returns the engine for monitoring. The caller must not step it.
func (n *Node) Engine() *engine.Engine { return n.engine }

// Storage carries out storage operations; it is nil without JetStream.
func (n *Node) Storage() *storage.Storage { return n.storage }

// Step handles one input and emits its outputs.
func (n *Node) Step(in event.Input) {
	n.inputs[0] = in
	n.StepAll(n.inputs[:])
	n.inputs[0] = event.Input{}
}

// StepAll handles several inputs as one step, so that their proposals are persisted together.
func (n *Node) StepAll(inputs []event.Input) {
	now := n.env.Clock.Now()
	for i := range inputs {
		n.engine.Step(now, &inputs[i], &n.out)
	}
	n.engine.Finish(now, &n.out)
	n.deliver()
}

// deliver passes the collected outputs to the environment.
func (n *Node) deliver() {
	out := &n.out
	if n.env.Log != nil {
		for i := range out.Logs {
			n.env.Log(out.Logs[i])
		}
	}
	for i := range out.Claims {
		if n.env.Claims != nil {
			n.env.Claims(out.Claims[i])
		}
	}
	if len(out.Storage) > 0 {
		n.env.Worker.Submit(out.Storage)
	}
	if len(out.Conns) > 0 {
		n.env.Network.Send(out.Conns)
	}
	if len(out.Peers) > 0 {
		n.env.Network.SendPeers(out.Peers)
	}
	n.env.Clock.Wake(out.WakeAt)
	out.Reset()
	out.Spare = n.env.Network.Spare(out.Spare)
}
