package datadir

import (
	"bytes"
	"encoding/json"
	"fmt"

	"weir/disk/checkpoint"
	"weir/disk/wal"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/model/stream"
	"weir/node/event"
	"weir/node/multiraft"
)

// Machine is the common interface of the stream and catalog state machines.
type Machine interface {
	RestoreSection(id uint64, data []byte) error
	Restored() error
	Apply(index uint64, entry []byte, out *effect.List)
}

// Replay loads a checkpoint into a new machine, and applies the entries after it, which must be consecutive. observe, unless nil, sees
// every effect. A panic of the machine is damage that no checksum saw, and is returned as an error.
func Replay(m Machine, state *checkpoint.State, entries []wal.Entry, observe func(*effect.Effect)) (err error) {
	defer func() {
		if v := recover(); v != nil {
			err = fmt.Errorf("the state cannot be rebuilt: %v", v)
		}
	}()
	if err := load(m, state); err != nil {
		return err
	}

	var effects effect.List
	for _, e := range entries {
		if e.Index <= state.Index {
			continue
		}
		if e.Type != 0 {
			e.Data = nil // a change of members is no command: to the machine it is an empty entry
		}
		effects.Reset()
		m.Apply(e.Index, e.Data, &effects)
		for i := 0; observe != nil && i < len(effects.Effects); i++ {
			observe(&effects.Effects[i])
		}
	}
	return nil
}

func load(m Machine, state *checkpoint.State) error {
	if state.Index == 0 {
		return nil
	}
	for _, s := range state.Sections {
		if s.ID >= event.TermsSection {
			continue
		}
		if err := m.RestoreSection(s.ID, s.Data); err != nil {
			return fmt.Errorf("section %x: %w", s.ID, err)
		}
	}
	return m.Restored()
}

// Initial describes a stream as it was when its log began. entry is its entry in the catalog, or nil if that is lost.
func Initial(entry *meta.Stream, g *wal.Group) (stream.Options, error) {
	o := stream.Options{Incarnation: uint64(g.ID)}
	var first multiraft.StreamMetadata
	if entry != nil {
		o.Version = entry.InitialRules
		first = multiraft.StreamMetadata{Account: entry.Account, Name: entry.Name, Created: entry.Created, Version: 1}
		first.Config = bytes.Clone(entry.InitialJSON)
	}
	if len(g.Meta) > 0 {
		if err := json.Unmarshal(g.Meta, &first); err != nil {
			return o, fmt.Errorf("description of the group in the log: %w", err)
		}
	}

	config, err := jsapi.ParseStreamConfig(first.Config)
	if err != nil {
		return o, fmt.Errorf("configuration of the stream in the log: %w", err)
	}
	o.Account, o.Name, o.Created = first.Account, first.Name, first.Created
	o.Config, o.ConfigVersion = config, first.Version
	return o, nil
}
