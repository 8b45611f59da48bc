package runbook

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/nats-io/nats.go"

	"weir/model/jsapi"
	"weir/node/admin/importer"
)

// ErrNeedsJudgement means that UndoPurge has changed nothing, because the manual leaves a decision about such a stream to the operator.
var ErrNeedsJudgement = errors.New("the steps do not apply as they are to a mirror, or to a stream with sources, schedules or discard: new")

// UndoPurge follows "Undoing a purge" in docs/restore.md, from the backup in step 1 to step 8. point is the last restore point before the
// purge. copies are the mirrors of the stream, and the streams that have it as their only source; each stays behind as NAME_OLD too.
//
// It does not stop the clients, as step 1 demands. What the stream stores between the new restore point and its deletion is lost. UndoPurge
// returns at the first step that fails, which can leave the stream deleted.
func (b Backup) UndoPurge(ctx context.Context, nc *nats.Conn, point uint64, stream string, copies ...string) error {
	server, since := clientOf(nc), stream+"_SINCE"
	before, err := infoOf(ctx, server, stream)
	if err != nil {
		return err
	}
	if c := &before.Config; c.Mirror != nil || len(c.Sources) > 0 || c.AllowMsgSchedules || c.Discard == jsapi.DiscardNew {
		return ErrNeedsJudgement
	}

	if _, err := b.Save(ctx, nc); err != nil {
		return fmt.Errorf("step 1: %w", err)
	}

	if _, err := b.RestoreAs(ctx, nc, 0, stream, since); err != nil {
		return fmt.Errorf("step 2: %w", err)
	}
	for _, name := range copies {
		if _, err := b.RestoreAs(ctx, nc, 0, name, name+"_OLD"); err != nil {
			return fmt.Errorf("step 2: %w", err)
		}
	}

	streams := slices.Concat(copies, []string{stream})
	for _, name := range streams {
		if err := server.Call(ctx, "STREAM.DELETE."+name, struct{}{}, &struct{}{}); err != nil {
			return fmt.Errorf("step 3: delete %s: %w", name, err)
		}
	}
	if _, err := b.Restore(ctx, nc, point, streams...); err != nil {
		return fmt.Errorf("step 4: %w", err)
	}
	return appendStream(ctx, server, stream, since)
}

// appendStream is the steps 5 to 8, which move the messages of since to the end of a stream.
func appendStream(ctx context.Context, server importer.Client, stream, since string) error {
	// The raw configuration keeps every member as the server has written it.
	var restored struct {
		Config map[string]json.RawMessage
		State  jsapi.StreamState
	}
	err := server.Call(ctx, "STREAM.INFO."+stream, struct{}{}, &restored)
	if err == nil {
		err = server.Call(ctx, "STREAM.PURGE."+since, map[string]uint64{"seq": restored.State.LastSeq + 1}, &struct{}{})
	}
	if err != nil {
		return fmt.Errorf("step 5: %w", err)
	}

	appending := maps.Clone(restored.Config)
	appending["sources"] = jsapi.AppendJSON(nil, []map[string]string{{"name": since}})
	delete(appending, "subject_transform") // or it would be applied twice
	if err := server.Call(ctx, "STREAM.UPDATE."+stream, appending, &struct{}{}); err != nil {
		return fmt.Errorf("step 6: %w", err)
	}

	if err := awaitSource(ctx, server, stream); err != nil {
		return fmt.Errorf("step 7: %w", err)
	}

	err = server.Call(ctx, "STREAM.UPDATE."+stream, restored.Config, &struct{}{})
	if err == nil {
		err = server.Call(ctx, "STREAM.DELETE."+since, struct{}{}, &struct{}{})
	}
	if err != nil {
		return fmt.Errorf("step 8: %w", err)
	}
	return nil
}

// The operator looks at the source once in each lookInterval, and gives up after looksMax times.
const (
	lookInterval = time.Second
	looksMax     = 60
)

// awaitSource waits until the only source of a stream has no lag and no error, and was seen a moment ago.
func awaitSource(ctx context.Context, server importer.Client, stream string) error {
	var info struct {
		Sources []struct {
			Lag    uint64
			Active time.Duration // negative if it was never seen
			Error  json.RawMessage
		}
	}
	for range looksMax {
		time.Sleep(lookInterval)
		info.Sources = nil
		if err := server.Call(ctx, "STREAM.INFO."+stream, struct{}{}, &info); err != nil {
			return err
		}
		if len(info.Sources) != 1 {
			return fmt.Errorf("%s has %d sources, because a client has changed it meanwhile", stream, len(info.Sources))
		}
		s := info.Sources[0]
		justSeen := s.Active >= 0 && s.Active <= 2*lookInterval
		if s.Lag == 0 && s.Error == nil && justSeen {
			return nil
		}
	}
	return fmt.Errorf("after %v, the source of %s still shows %s", looksMax*lookInterval, stream, jsapi.AppendJSON(nil, info.Sources[0]))
}

func infoOf(ctx context.Context, server importer.Client, stream string) (*jsapi.StreamInfo, error) {
	info := &jsapi.StreamInfo{}
	return info, server.Call(ctx, "STREAM.INFO."+stream, struct{}{}, info)
}
