package volumes

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"time"

	"weir/disk/checkpoint"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/node/event"
	"weir/node/multiraft/internal/placement"
	"weir/node/replica"
)

// A replica that may hold the last copy of some messages is deleted only at a client's request. Otherwise it is set aside, as a data
// directory on which a standalone server can be started.

//go:generate go tool stringer -type=Fate -output=enum_string.go

// Fate is what becomes of the data of a replica that the catalog has ended.
type Fate uint8

// The closed set of fates.
const (
	// Delete means that other replicas have all its entries, or that a client has deleted the stream.
	Delete Fate = iota
	// Keep means that it may have entries that no other replica has.
	Keep
	// AskLeader means that only the leader can tell; see Inquire. Otherwise the data is kept.
	AskLeader
)

// Fate decides about a replica that the catalog has ended. unstarted says that it has data on the disk without running, because its
// account is missing from the configuration.
func (k *Keeper) Fate(g Group, unstarted bool) Fate {
	r := g.Replica
	hasData := r != nil && r.LastIndex() > 0 || unstarted
	if !hasData || !k.config.Clustered {
		return Delete
	}

	switch entry := k.env.Catalog().ByGroup(g.ID); {
	case k.forked:
		return Keep
	case entry == nil:
		// Whoever has deleted a stream that had gone back to an old volume has not seen the entries that only this replica has.
		if !k.env.Catalog().Deleted(g.ID, k.config.Server) || r != nil && k.leftBehind(g) {
			return Keep
		}
	case len(entry.Replicas) == 1 && entry.Replicas[0].Server == k.config.Server && entry.IsConverged():
		return Keep // its only successor was on this very disk, before that went back
	case r == nil || entry.Created != g.Entry.Created || errors.Is(r.Broken(), replica.ErrLogDiverged):
		return Keep
	case k.leftBehind(g) || k.movedAway(entry) && k.unsurpassed(g):
		return Keep
	case r.SoleVoter() && r.Lag() == 0 && r.Broken() == nil:
		// An only voter takes part in its own move. If it has missed that, its volume is an old one, and that of its successor may be too.
		return Keep
	case !k.movedAway(entry) && r.Broken() == nil && !g.hadLeader:
		return AskLeader // it was replaced while its volume was away, or at the request of an earlier process
	}
	return Delete
}

func (k *Keeper) movedAway(entry *meta.Stream) bool {
	_, here := entry.On(k.config.Server)
	return !here && len(entry.Replicas) > 0
}

// SetAside returns the order to keep a stream's data, for the operation that drops its group in this step. alone is the only member of the
// groups in the new directory, and metadata describes the stream in its log there.
func (k *Keeper) SetAside(entry *meta.Stream, alone []replica.Member, metadata []byte) event.Aside {
	dir := event.AsideDir(fmt.Sprintf("%s-%x", time.Unix(0, k.step.Wall).UTC().Format("20060102-150405.000"), uint64(entry.Group)))
	k.step.Log(event.Error, fmt.Sprintf("This server's copy of stream '%s > %s' may have messages that the cluster lacks, and is kept in %s "+
		"in the data directory; to read it, turn it into a backup with `weir salvage DIR --to BACKUP`", entry.Account, entry.Name, path.Dir(dir)))

	catalog := k.env.Catalog().Excerpt(entry)
	aside := event.Aside{
		Group: entry.Group, Dir: dir, Meta: metadata,
		Catalog:     checkpoint.Update{Index: catalog.Applied(), Term: 1, Whole: true},
		CatalogMeta: jsapi.AppendJSON(nil, &placement.InitialState{Founder: k.config.Server, Replica: alone[0].ID, Members: alone, SetAside: true}),
	}
	for _, id := range catalog.AllSections() {
		if data, ok := catalog.AppendSection(nil, id); ok {
			aside.Catalog.Put = append(aside.Catalog.Put, checkpoint.Section{ID: id, Data: data})
		}
	}

	k.asides = append(k.asides, aside)
	return aside
}

// Flush passes the groups that are set aside to the first append, which is not later than the one that drops them.
func (k *Keeper) Flush(out *event.Outputs) {
	if len(k.asides) == 0 {
		return
	}
	if at := slices.IndexFunc(out.Storage, func(op event.Op) bool { return op.Kind == event.Persist }); at >= 0 {
		out.Storage[at].Asides, k.asides = k.asides, nil
	}
}
