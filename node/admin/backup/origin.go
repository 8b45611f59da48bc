package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"weir/model/archive"
	"weir/model/jsapi"
	"weir/model/mqtt"
	"weir/model/stream"
	"weir/node/admin/importer"
	"weir/node/admin/points"
)

// Most accounts are named $G, so the name does not tell a run against the wrong servers, whose points would replace the real ones. Nor
// would an identity of the cluster do, since backups have to go on after a restore into a new one. So a run goes by the streams.

var (
	errOtherAccount = errors.New("use a directory or prefix of its own for each account")
	errOtherOrigin  = errors.New("check --server, or use another directory or prefix; if it replaces the other, run once with --same-origin")
	// errNothingToSave fails a run against a server that was wiped, or is the wrong one, so that the alert of its job notices.
	errNothingToSave = errors.New("this server has no streams")
)

// knownServers is how many ids of servers a point records.
const knownServers = 16

// checkAccount compares the name of an account, if it is known, with that of the repository.
func (r *run) checkAccount(name string) error {
	if r.draft.Account != "" && name != "" && r.draft.Account != name {
		return fmt.Errorf("the backup is of the account %q, and not of %q; %w", r.draft.Account, name, errOtherAccount)
	}
	return nil
}

// checkOrigin begins a new origin, which expires no earlier point, unless the streams stem from those of the previous point. It refuses
// only another account, and a cluster that ran beside the origin with streams of the same names.
func (r *run) checkOrigin(ctx context.Context) error {
	d, before := r.draft, r.draft.Origin
	server, addresses := r.Server.Peer()
	d.Origin.Addresses = addresses
	sameServer := slices.Contains(before.Servers, server)
	if !sameServer {
		d.Origin.Servers = append([]string{server}, before.Servers[:min(len(before.Servers), knownServers-1)]...)
	}

	// An archive names its account. Without a stream there is none.
	empty := r.accountIsEmpty(ctx)
	sameAccount := d.Account != ""
	if empty && sameAccount {
		account := r.Server.Account(ctx)
		if err := r.checkAccount(account); err != nil {
			return err
		}
		sameAccount = account != ""
	}

	if r.SameOrigin {
		d.Origin.First = 0
	}
	if r.SameOrigin || d.Number == 1 || sameServer && sameAccount {
		return nil
	}
	moved := len(before.Addresses) > 0 && !slices.ContainsFunc(addresses, func(a string) bool { return slices.Contains(before.Addresses, a) })
	// If the previous point is damaged, the one before stands in. Otherwise any server would pass as the origin, and expire its points.
	hadStreams := d.Readable != nil && len(d.Readable.Streams) > 0
	related, certain := r.related(ctx, moved)
	switch {
	case d.Previous == nil && empty:
		// The previous point cannot be read. It may have streams, and then an empty point must not let it expire.
		return errNothingToSave
	case related, !hadStreams && !moved:
		return nil
	case hadStreams && empty:
		// After a disaster the newest point has to stay the one to restore.
		return errNothingToSave
	case d.Previous != nil && moved && certain && !sameServer && before.First == 0 && slices.ContainsFunc(r.tasks, r.coexisted):
		// With several origins, this server may be the rightful one that returns.
		return fmt.Errorf("this is another cluster than that of point %d, with other streams of the same names; %w", d.Previous.Number, errOtherOrigin)
	}

	r.Out.say("ANOTHER ORIGIN: no stream stems from those of point %d, so the points up to it no longer expire; --same-origin lets them", d.Number-1)
	d.Origin.First, d.Origin.Servers, d.Previous = d.Number, []string{server}, nil
	return ctx.Err()
}

// accountIsEmpty reports whether the account has no stream, apart from the one that a leaf connection creates even on a wiped server.
func (r *run) accountIsEmpty(ctx context.Context) bool {
	existing := slices.DeleteFunc(slices.Clone(r.tasks), func(t *task) bool { return importer.Refused(t.infoErr, jsapi.CodeStreamNotFound) })
	if len(existing) != 1 || existing[0].name != mqtt.StreamName {
		return len(existing) == 0
	}

	// The request has no deliver subject, so it is refused in any case, and only the reason matters.
	err := r.Server.Call(ctx, "STREAM.SNAPSHOT."+mqtt.StreamName, archive.SnapshotRequest{UnlessOnlyLinks: true}, &struct{}{})
	return refusedFor(err, archive.OnlyLinks)
}

// coexisted reports whether a stream was there already when the previous point saved one of its name.
func (r *run) coexisted(t *task) bool {
	previous := r.draft.Readable
	return t.infoErr == nil && previous.Stream(t.name) != nil && int64(t.info.Created) < previous.Time.UnixNano()
}

// related reports whether a stream is that of the previous point, or shares an ancestor with it. If not, certain says whether all could
// be compared. moved is set if the server has another address.
func (r *run) related(ctx context.Context, moved bool) (related, certain bool) {
	previous := r.draft.Readable
	namesakes := slices.DeleteFunc(slices.Clone(r.tasks), func(t *task) bool {
		return previous.Stream(t.name) == nil || importer.Refused(t.infoErr, jsapi.CodeStreamNotFound)
	})
	for _, t := range namesakes {
		// One that does not answer is carried over, and has to be: its server may be lost.
		offlineHere := t.infoErr != nil && !moved
		if offlineHere || t.infoErr == nil && previous.Stream(t.name).Created == int64(t.info.Created) {
			return true, true
		}
	}

	certain = true
	for _, t := range namesakes {
		if t.infoErr != nil {
			certain = false
			continue
		}
		saved := previous.Stream(t.name)
		ours, theirs := r.lineages(ctx, saved)
		if slices.ContainsFunc(ours, func(identity string) bool { return identity != stream.Unnamed && slices.Contains(theirs, identity) }) {
			return true, true
		}

		// Of the streams of nats-server, release 0.3.0 has recorded nothing that names them.
		if saved.Created == 0 && saved.Base == nil && r.coexisted(t) {
			return true, false
		}
		certain = certain && ours != nil && theirs != nil && !slices.Contains(theirs, stream.Unnamed)
	}
	return false, certain
}

// lineages returns the identities of a stream and its ancestors, in a point and in the server. They are nil if they cannot be read.
func (r *run) lineages(ctx context.Context, saved *points.Stream) (ours, theirs []string) {
	head, err := r.repository.Head(ctx, saved)
	if err != nil {
		return nil, nil
	}
	from, err := r.Server.Snapshot(ctx, saved.Name, nil)
	if err != nil {
		return nil, nil
	}
	from.Close()
	return identities(head.State.Lineage), identities(from.State.Lineage)
}

func identities(lineage string) (all []string) {
	for member := range strings.SplitSeq(lineage, ",") {
		if identity, _, ok := strings.Cut(member, ":"); ok {
			all = append(all, identity)
		}
	}
	return all
}
