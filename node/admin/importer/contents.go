package importer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"weir/model/archive"
	"weir/model/archive/natsstore"
	"weir/model/consumer"
	"weir/model/jsapi"
)

// quickSnapshotBytes is the size up to which the snapshot of a server before 2.15 is read only for the consumers at its end.
const quickSnapshotBytes = 32 << 20

// contents is a stream as it is read from a server of any version.
type contents struct {
	state     *archive.State
	consumers []archive.Consumer
	// next returns the next message, which is valid until the next call, or nil at the end.
	next  func(context.Context) (*archive.Message, error)
	close func()
}

// hasArchives reports whether a server of that version sends and takes the archives of package archive. Older ones send their files.
func hasArchives(version string) bool {
	var major, minor int
	_, err := fmt.Sscanf(version, "%d.%d", &major, &minor)
	return err == nil && slices.Compare([]int{major, minor}, []int{2, 15}) >= 0
}

// sendsArchive is hasArchives for the leader of a stream. Before 2.11, it does not name its version.
func (info *streamInfo) sendsArchive() bool {
	return hasArchives(info.Config.Metadata[jsapi.MetadataServerVersion])
}

// open begins to read a stream. The caller closes it, and must keep reading if the server sends an archive.
func (a api) open(ctx context.Context, v view, withConsumers bool) (*contents, error) {
	if !v.info.sendsArchive() {
		if v.info.Config.Storage == jsapi.MemoryStorage { // it has no snapshots
			return a.openByRequests(v), nil
		}
		return a.openFiles(ctx, v)
	}

	b, err := a.backup(ctx, v.info.Config.Name, withConsumers)
	if err != nil {
		return nil, err
	}
	lasting := slices.DeleteFunc(b.consumers, func(c archive.Consumer) bool { return !isCopied(c.Name, c.Config) })
	return &contents{state: b.state, consumers: lasting, next: b.next, close: b.close}, nil
}

// head returns the state and the consumers of a stream, in a time that does not depend on its size.
func (a api) head(ctx context.Context, v view) (*archive.State, []archive.Consumer, error) {
	unfinished := false
	for _, c := range v.consumers {
		unfinished = unfinished || c.NumAckPending > 0 || c.NumRedelivered > 0
	}
	worthFiles := unfinished && v.info.State.Bytes <= quickSnapshotBytes

	c := a.openByRequests(v)
	if v.info.sendsArchive() || worthFiles {
		var err error
		if c, err = a.open(ctx, v, true); err != nil {
			return nil, nil, err
		}
	}
	c.close()
	return c.state, c.consumers, nil
}

func (a api) openByRequests(v view) *contents {
	state := v.info.State
	r := &reader{server: a, info: v.info, from: state.FirstSeq}
	return &contents{
		state:     &archive.State{StreamState: state, Time: time.Now().UnixNano()},
		consumers: v.archivedConsumers(nil),
		next:      r.next,
		close:     r.close,
	}
}

// openFiles reads the snapshot of a server before 2.15. Only its end says which messages exist, so it goes to a temporary file first.
func (a api) openFiles(ctx context.Context, v view) (*contents, error) {
	file, err := newSpool()
	if err != nil {
		return nil, err
	}

	files, err := a.snapshotTo(ctx, v.info.Config.Name, file)
	if err != nil {
		file.discard()
		return nil, fmt.Errorf("backup: %w", err)
	}

	cursor := files.Messages()
	next := func(context.Context) (*archive.Message, error) {
		m, err := cursor.Next()
		if errors.Is(err, io.EOF) {
			return nil, nil
		}
		return m, err
	}
	files.State.Time = time.Now().UnixNano()
	return &contents{state: &files.State, consumers: v.archivedConsumers(files.Consumers), next: next, close: file.discard}, nil
}

func (a api) snapshotTo(ctx context.Context, stream string, to *spool) (*natsstore.Stream, error) {
	sub, err := a.nc.SubscribeSync(a.nc.NewInbox())
	if err != nil {
		return nil, err
	}
	b := &backup{sub: sub}
	defer b.close()
	if err := a.call(ctx, "STREAM.SNAPSHOT."+stream, jsapi.SnapshotRequest{DeliverSubject: sub.Subject}, &struct{}{}); err != nil {
		return nil, err
	}

	var size int64
	for {
		chunk, err := b.receive(ctx)
		if err != nil {
			return nil, err
		}
		if len(chunk) == 0 {
			break
		}
		if _, err := to.Write(chunk); err != nil {
			return nil, err
		}
		size += int64(len(chunk))
	}

	files, err := natsstore.OpenBackup(to, size)
	if err != nil {
		return nil, err
	}
	return files, files.Err()
}

// archivedConsumers returns the consumers that a server lists. Their progress is that in its files, if it agrees with the list: the
// files lack consumers in memory and on other servers, and may be those of a replica that is behind.
func (v view) archivedConsumers(inFiles []archive.Consumer) (all []archive.Consumer) {
	stored := map[string]consumer.Progress{}
	for _, c := range inFiles {
		stored[c.Name] = c.Progress
	}

	for _, name := range slices.Sorted(maps.Keys(v.consumers)) {
		info := v.consumers[name]
		progress, found := stored[name]
		current := found && progress.Delivered.Consumer == info.Delivered.Consumer && len(progress.Pending) == info.NumAckPending

		// A list does not say which messages are pending, so all that follow the ack floor are delivered again.
		resume := info.Delivered
		if !current && info.NumAckPending > 0 {
			resume = info.AckFloor
		}
		position := consumer.Position{Consumer: resume.Consumer, Stream: resume.Stream}
		if !current {
			progress = consumer.Progress{AckFloor: position}
		}
		progress.Delivered = position

		all = append(all, archive.Consumer{Name: name, Config: info.Config, Progress: progress})
	}
	return all
}
