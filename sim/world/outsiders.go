package world

import (
	"weir/disk/memfs"
	"weir/node/storage"
)

// These are the operator's actions on servers that are, or become, no members of the cluster. Each leaves the server down, except SwitchOn.

// SwitchOff cuts the power of a server, if it runs.
func (w *World) SwitchOff(server int) {
	if m := w.machines[server]; m.Node != nil {
		m.countCrash(memfs.LoseAll)
		m.kill(memfs.LoseAll)
	}
}

// SwitchOn starts a server that is down, with or without the cluster in its configuration.
func (w *World) SwitchOn(server int, clustered bool) {
	m := w.machines[server]
	m.absent, m.Standalone = false, !clustered
	m.boot(0)
}

// Estrange gives a server an empty disk, on which it may found a catalog of its own.
func (w *World) Estrange(server int) {
	m := w.machines[server]
	m.wipe()
	m.monitor = w.Invariants.Detach(server)
}

// GiveUp switches a server off ahead of a rescue. What it does with its present disk is no longer held against the cluster.
func (w *World) GiveUp(server int) {
	w.SwitchOff(server)
	w.machines[server].monitor = w.Invariants.Detach(server)
}

// Reinstall gives a server an empty disk, with which it has to join the cluster.
func (w *World) Reinstall(server int) {
	m := w.machines[server]
	m.wipe()
	m.monitor = w.Invariants.Attach(&m.Machine)
}

// Yields reports whether a running server asks to start again as a new one.
func (w *World) Yields(server int) bool { return w.machines[server].Node.Engine().Obsolete() }

// Yield does what package embedded does for a server that Yields.
func (w *World) Yield(server int) error {
	m := w.machines[server]
	m.stop()
	_, err := storage.SetAside(m.Disk, Dir)

	m.Wipes++
	m.ID = m.serverID()
	m.monitor = w.Invariants.Attach(&m.Machine)
	return err
}

// rejoin restarts a server that Yields as a new one, once its disk works.
func (m *machine) rejoin() {
	if len(m.active) > 0 {
		return
	}
	if m.refused = m.w.Yield(m.Index); m.refused == nil {
		m.boot(0)
	}
}
