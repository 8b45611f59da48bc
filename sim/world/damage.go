package world

import (
	"slices"
	"strings"

	"weir/model/meta"
	"weir/node/storage"
)

// damage is what rot has hit on a single server. A damaged file of one stream must cost the other streams nothing.
type damage struct {
	// files have not been attributed yet, because the server was down.
	files   []string
	streams []string
	// shared is set if the log, the catalog or a file of no known stream was hit.
	shared bool
}

// Damaged reports whether damage to the disk of a single server may reach a stream whose name a function accepts.
func (w *World) Damaged(concerns func(stream string) bool) bool {
	if !w.Rotten() {
		return false
	}
	m := w.machines[0]
	m.attributeDamage()
	return m.damage.shared || m.monitor.Forgot || w.Refused() != nil || slices.ContainsFunc(m.damage.streams, concerns)
}

// attributeDamage finds the streams of the damaged files, if the server runs.
func (m *machine) attributeDamage() {
	d := &m.damage
	if len(d.files) == 0 || m.Node == nil {
		return
	}
	var streams []*meta.Stream
	if catalog := m.monitor.Catalog(); catalog != nil {
		streams = catalog.All()
	}

	for _, file := range d.files {
		at := slices.IndexFunc(streams, func(s *meta.Stream) bool { return strings.Contains(file, "/"+storage.GroupDir(s.Group)+"/") })
		if at < 0 {
			d.shared = true
			continue
		}
		d.streams = append(d.streams, streams[at].Name)
	}
	d.files = nil
}
