package world

import (
	"fmt"

	"weir/model/jsapi"
	"weir/node/monitor"
)

// Idle reports whether no node has anything to do on its disk.
func (w *World) Idle() bool {
	for _, m := range w.machines {
		for i := range m.workers {
			if m.Node != nil && m.workers[i].busy() {
				return false
			}
		}
	}
	return true
}

// Residue describes groups that an idle single server still has in its log although they are deleted. They would pin old segments forever.
// It returns "" if there are none, if the server is down or damaged, and for clusters.
func (w *World) Residue() string {
	m := w.machines[0]
	if len(w.machines) > 1 || m.Node == nil || w.Rotten() {
		return ""
	}
	const catalog = 1
	want := catalog
	shown := m.Node.Engine().Snapshot(m.time(), monitor.Want{Streams: true})
	for _, account := range shown.JetStream.Accounts {
		for i := range account.Streams {
			if account.Streams[i].Info.Config.Storage == jsapi.FileStorage {
				want++
			}
		}
	}
	found, err := m.ScanLog(m.Disk)
	if err != nil {
		return fmt.Sprintf("the log cannot be read: %v", err)
	}
	if have := len(found.Groups) + len(found.Damaged); have != want {
		return fmt.Sprintf("the log holds %d groups, the catalog and its streams are %d", have, want)
	}
	return ""
}
