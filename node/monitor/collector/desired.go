package collector

import (
	"slices"
	"strings"

	"weir/model/jsapi"
	"weir/model/meta"
	"weir/node/replica"
)

// desired describes the placement that a stream has yet to reach from its present members.
func (v *Collector) desired(entry *meta.Stream, members []replica.Member) *jsapi.DesiredCluster {
	d := &jsapi.DesiredCluster{Name: v.env.Self().Cluster}
	if g := v.env.Group(entry.Group); g != nil {
		d.Created = jsapi.Time(g.PlacedAt)
	}
	if entry.Undo != nil {
		d.Origin = &jsapi.DesiredOrigin{Replicas: len(entry.Undo.Servers), Placement: entry.Undo.Placement}
	}
	var offline, joining []string
	for _, r := range entry.Replicas {
		peer := &jsapi.DesiredPeer{Name: v.serverName(r.Server), Peer: r.Server.Short(), Offline: !v.env.Contact(r.Server).Online}
		d.Replicas = append(d.Replicas, peer)
		switch {
		case peer.Offline:
			offline = append(offline, peer.Name)
		case !slices.ContainsFunc(members, func(m replica.Member) bool { return m.ID == r.ID && !m.Learner }):
			joining = append(joining, peer.Name)
		}
	}
	switch {
	case len(joining) > 0:
		d.Status = &jsapi.DesiredStatus{Type: jsapi.MigrationCatchup, Description: "waiting for " + strings.Join(joining, ", ") + " to catch up"}
	case len(offline) > 0:
		d.Status = &jsapi.DesiredStatus{Type: jsapi.MigrationQuorum, Description: "waiting for " + strings.Join(offline, ", ") + " to come online"}
	default:
		d.Status = &jsapi.DesiredStatus{Type: jsapi.MigrationMembership, Description: "waiting for the change of members to complete"}
	}
	return d
}
