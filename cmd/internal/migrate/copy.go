package migrate

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"weir/model/archive"
	"weir/model/jsapi"
)

const (
	// progressEvery is the time between two lines about one stream.
	progressEvery = 2 * time.Second
	// busyEvery is the time between two attempts to restore a stream whose name is still taken by an interrupted restore.
	busyEvery = 250 * time.Millisecond
)

// manifest is what this run has sent of a stream.
type manifest struct {
	lastSeq   uint64
	consumers []string
	positions map[string]uint64 // in sources, by index name
}

// copy restores a backup of the stream at the target. The archive is rewritten on the way, to add what the source tells only its clients.
func (m *migration) copy(ctx context.Context) (*manifest, error) {
	info, err := m.source.info(ctx, m.name)
	if err != nil {
		return nil, err
	}
	// The restore begins first, as that can take longer than a backup waits for its reader.
	to, err := m.beginRestore(ctx, info)
	if err != nil {
		return nil, fmt.Errorf("restore: %w", err)
	}
	defer to.abort()
	if info, err = m.source.info(ctx, m.name); err != nil {
		return nil, err
	}
	from, err := m.source.backup(ctx, m.name, true)
	if err != nil {
		return nil, err
	}
	defer from.close()
	m.addPositions(from.state, info)
	sent := &manifest{lastSeq: from.state.LastSeq, positions: from.state.SourceSeqs}
	to.plain = from.state.Append(to.plain)
	info.Config.Replicas = cmp.Or(to.replicas, info.Config.Replicas)
	for i := range from.consumers {
		c := &from.consumers[i]
		c.Config = archive.FitReplicas(c.Config, &info.Config)
		to.plain = archive.AppendConsumer(to.plain, c, from.state.Time)
		sent.consumers = append(sent.consumers, c.Name)
	}
	return sent, m.copyMessages(ctx, from, to)
}

// addPositions adds the positions in sources to an archive of nats-server. Without them, a stream copies again whatever it no longer holds.
// info is from just before the backup.
func (m *migration) addPositions(state *archive.State, info *streamInfo) {
	if state.SourceSeqs != nil {
		return
	}
	state.SourceSeqs = map[string]uint64{}
	for name, position := range info.positions() {
		if position.Seq > 0 {
			state.SourceSeqs[name] = position.Seq
		}
	}
	if len(info.Config.Sources) > 0 && state.LastSeq > info.State.LastSeq {
		state.Overtaking = state.LastSeq - info.State.LastSeq
		m.say("got %d messages while its backup began; those of them that were gone again by then are copied anew from their sources", state.Overtaking)
	}
}

func (m *migration) copyMessages(ctx context.Context, from *backup, to *restore) error {
	count, oversized := 0, 0
	payloadMax := int(m.To.MaxPayload())
	told := time.Now()
	for {
		message, err := from.next(ctx)
		if err != nil {
			return err
		}
		if message == nil {
			break
		}
		count++
		if len(message.Header)+len(message.Payload) > payloadMax {
			oversized++
		}
		to.plain = archive.AppendMessage(to.plain, message)
		if len(to.plain) < chunkBytes {
			continue
		}
		if err := to.flush(ctx); err != nil {
			return err
		}
		if time.Since(told) >= progressEvery {
			told = time.Now()
			m.say("%d of %d messages", count, from.state.Msgs)
		}
	}
	if oversized > 0 {
		m.say("%d messages are larger than the target's max_payload of %d bytes: clients can not publish their like there", oversized, payloadMax)
	}
	return to.finish(ctx)
}

// beginRestore asks the target to restore the stream. It gives up settings that only make sense at the source.
func (m *migration) beginRestore(ctx context.Context, info *streamInfo) (*restore, error) {
	config := info.rawConfig
	if config == nil {
		return nil, errors.New("the source has sent no configuration")
	}
	replicas := m.Replicas
	for deadline := time.Now().Add(requestTimeout); ; {
		if replicas > 0 {
			config["num_replicas"] = json.RawMessage(strconv.Itoa(replicas))
		}
		var begun jsapi.RestoreResponse
		err := m.target.call(ctx, "STREAM.RESTORE."+m.name, map[string]any{"config": config, "state": &info.State}, &begun)
		switch {
		case err == nil:
			return &restore{target: m.target, subject: begun.DeliverSubject, packed: archive.AppendFrameStart(nil), replicas: replicas}, nil
		case refused(err, jsapi.CodeStreamReplicasNotSupported) && replicas == 0:
			replicas = 1
			m.say("gets one replica, as the server is on its own")
		case refused(err, jsapi.CodeClusterNoPeers) && config["placement"] != nil:
			m.say("is tried without its placement %s: %v", config["placement"], err)
			delete(config, "placement")
		case refused(err, jsapi.CodeStreamNameExistRestoreFailed) && time.Now().Before(deadline):
			if err := m.vacate(ctx); err != nil {
				return nil, err
			}
		default:
			return nil, err
		}
	}
}

// vacate deletes the stream whose name a restore needs, if it may, and otherwise gives an earlier restore time to end.
func (m *migration) vacate(ctx context.Context) error {
	if m.replace {
		if err := m.target.call(ctx, "STREAM.DELETE."+m.name, struct{}{}, &struct{}{}); !refused(err, jsapi.CodeStreamNotFound) {
			m.deleted = m.deleted || err == nil
			return err
		}
	}

	// The restore of a run that was killed holds the name until it times out.
	select {
	case <-ctx.Done():
	case <-time.After(busyEvery):
	}
	return nil
}

// restore sends an archive to the target.
type restore struct {
	target   api
	subject  string
	replicas int    // 0: as at the source
	plain    []byte // entries that are not sent yet
	packed   []byte
	ended    bool
}

// flush sends the entries, in chunks that the target takes.
func (r *restore) flush(ctx context.Context) error {
	r.packed = archive.AppendFrames(r.packed, r.plain)
	r.plain = r.plain[:0]
	for chunk := range slices.Chunk(r.packed, int(min(chunkBytes, max(r.target.nc.MaxPayload(), 1)))) {
		if err := r.send(ctx, chunk); err != nil {
			return err
		}
	}
	r.packed = r.packed[:0]
	return nil
}

// finish ends the archive and waits until the stream is restored.
func (r *restore) finish(ctx context.Context) error {
	r.plain = archive.AppendEnd(r.plain)
	if err := r.flush(ctx); err != nil {
		return err
	}
	return r.confirm(ctx)
}

// confirm tells the target that it has the whole archive, and waits until the stream is restored.
func (r *restore) confirm(ctx context.Context) error {
	if err := r.send(ctx, nil); err != nil {
		return err
	}
	if !r.ended {
		return errors.New("restore: the server did not confirm the end of the archive")
	}
	return nil
}

// abort cuts off an unfinished archive, so that the target removes the stream at once and not after a timeout.
func (r *restore) abort() {
	if !r.ended {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_ = r.send(ctx, nil) // the answer is an error
	}
}

// send sends a chunk. The target answers with a body only when the restore has ended.
func (r *restore) send(ctx context.Context, chunk []byte) error {
	answer, err := r.target.request(ctx, r.subject, chunk)
	if err == nil && len(answer) > 0 {
		r.ended = true
		err = decode(answer, &struct{}{})
	}
	if err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	return nil
}
