package meta

import (
	"weir/model/command"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/spec/ident"
)

// A stream that is being restored has a marked configuration (jsapi.StreamConfig.ForRestore). It reserves its name, subjects and space, but
// is hidden from clients until EndRestore.

// WasRestored reports whether the stream has come from an archive.
func (s *Stream) WasRestored() bool {
	first, err := jsapi.ParseStreamConfig(s.InitialJSON)
	return err != nil || first.Restoring()
}

// Staged returns a staged stream and its label, or nil.
func (m *Machine) Staged(account, name string) (*Stream, string) {
	if s := m.byName[key{account, name}]; s != nil {
		if label, staged := s.Config.StageLabel(); staged {
			return s, label
		}
	}
	return nil, ""
}

// CheckReplacement returns why the limits or the servers would not allow a stream with a normalized configuration in place of old, or nil.
func (m *Machine) CheckReplacement(old *Stream, config *jsapi.StreamConfig, limits *jsapi.Limits, view *View) *jsapi.Error {
	p := &proposal{Config: config, Limits: *limits, View: *view}
	if m.checkUpdate(old, p) == nil && m.CanPlace(config, limits, view) {
		return nil
	}

	// The new stream may need the room that the old one has reserved. Only then is a copy of the catalog worth its cost.
	trial := m.Clone()
	trial.rules = m.rules
	trial.remove(trial.ByGroup(old.Group))
	if refused := trial.checkCreate(key{old.Account, old.Name}, p); refused != nil {
		return refused
	}
	return trial.planner.placeNew(&Stream{Account: old.Account, Name: old.Name, Config: config}, p)
}

// EndRestore returns the command that publishes a completely restored stream, or deletes an incomplete one.
func EndRestore(group ident.Group, complete bool) command.Command {
	return command.EndRestoreArgs{Group: group, Complete: complete}.Command()
}

// endRestore applies EndRestore. A repeated command is rejected, as the stream may be in use by then.
func (m *Machine) endRestore(c command.EndRestoreArgs, out *effect.List) (group ident.Group, refused *jsapi.Error) {
	old := m.byGroup[c.Group]
	if old == nil || !old.Config.Restoring() {
		return 0, jsapi.CodeStreamNotFound.Err()
	}
	if old.Config.IsSuccessor() {
		m.endExchange(old, c.Complete, out)
		return old.Group, nil
	}
	if !c.Complete {
		m.remove(old)
		out.Add(effect.GroupDeleted).Group = old.Group
		return old.Group, nil
	}
	return m.reconfigure(old, old.Config.Restored(), out).Group, nil
}
