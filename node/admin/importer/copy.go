package importer

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"time"

	"weir/model/archive"
	"weir/model/archive/upload"
	"weir/model/consumer"
	"weir/model/jsapi"
	"weir/model/mqtt"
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
	// deliveries counts those of each consumer that does not end by itself.
	deliveries map[string]uint64
	// pending has the messages for whose acks each consumer waits.
	pending map[string][]consumer.Outstanding
	// problems are those of its sources that the target will show only later. predicted says that they are all.
	problems  []string
	predicted bool
}

// copy restores a backup of the stream at the target. The archive is rewritten on the way, to add what the source tells only its clients.
func (m *migration) copy(ctx context.Context) (*manifest, error) {
	if version := m.To.ConnectedServerVersion(); m.ToAPI == "" && !hasArchives(version) {
		return nil, fmt.Errorf("the target is nats-server %s, and must be 2.15 or later", version)
	}
	if m.name == mqtt.StreamName {
		if err := m.target.checkTakesSessions(ctx); err != nil {
			return nil, err
		}
	}
	v, err := m.source.look(ctx, m.name)
	if err != nil {
		return nil, err
	}

	v.info.dropServerMetadata()
	goesBack, configured := false, v.info
	if len(v.info.Config.Sources) > 0 {
		if goesBack, err = m.target.isNATSServer(ctx, m.name); err != nil {
			return nil, fmt.Errorf("restore: %w", err)
		}
	}
	if goesBack {
		m.pinStarts(ctx, configured)
	}

	// Neither side waits long for the other. The files of an old server are slow to arrive; otherwise the restore is slower to begin.
	var from *contents
	if !v.info.sendsArchive() {
		if v.info.State.Bytes > quickSnapshotBytes {
			m.say("reading %d MiB from the source", v.info.State.Bytes>>20)
		}
		if from, err = m.source.open(ctx, v, true); err != nil {
			return nil, err
		}
		defer from.close()
	}
	to, err := m.beginRestore(ctx, v.info)
	if err != nil {
		return nil, fmt.Errorf("restore: %w", err)
	}
	defer to.abort()
	if from == nil {
		if v.info, err = m.source.info(ctx, m.name); err != nil {
			return nil, err
		}
		if from, err = m.source.open(ctx, v, true); err != nil {
			return nil, err
		}
		defer from.close()
	}

	if m.name == mqtt.StreamName && from.state.Msgs > 0 && len(from.state.MQTT) == 0 {
		return nil, errors.New("the source sends the messages of MQTT clients without their sessions and topics; upgrade it to Weir 0.3.0")
	}
	problems := m.addPositions(ctx, from.state, v.info)
	sent := to.addHead(from.state, from.consumers, v.info.Config)
	sent.problems = problems
	if goesBack {
		return sent, m.copyBack(ctx, configured, from, to, sent)
	}
	return sent, m.copyMessages(ctx, from, to)
}

// addHead adds what precedes the messages of an archive.
func (r *restore) addHead(state *archive.State, consumers []archive.Consumer, config jsapi.StreamConfig) *manifest {
	sent := &manifest{lastSeq: state.LastSeq, positions: state.SourceSeqs, deliveries: map[string]uint64{}}
	sent.pending = map[string][]consumer.Outstanding{}
	state.Consumers = len(consumers)
	r.plain = state.Append(r.plain)

	config.Replicas = cmp.Or(r.replicas, config.Replicas)
	for _, c := range consumers {
		c.Config = archive.FitReplicas(c.Config, &config)
		r.plain = archive.AppendConsumer(r.plain, &c, state.Time)
		sent.consumers = append(sent.consumers, c.Name)
		sent.pending[c.Name] = c.Progress.Pending

		outlastsWait := c.Config.InactiveThreshold == 0 || c.Config.InactiveThreshold > requestTimeout
		if outlastsWait && !c.Config.Sourcing {
			sent.deliveries[c.Name] = c.Progress.Delivered.Consumer
		}
	}
	return sent
}

func (m *migration) copyMessages(ctx context.Context, from *contents, to *restore) error {
	count, oversized := 0, 0
	payloadMax := int(m.To.MaxPayload())
	told := time.Now()
	err := to.sendMessages(ctx, func(ctx context.Context) (*archive.Message, error) {
		if time.Since(told) >= progressEvery {
			told = time.Now()
			m.say("%d of %d messages", count, from.state.Msgs)
		}

		count++
		message, err := from.next(ctx)
		if message != nil && len(message.Header)+len(message.Payload) > payloadMax {
			oversized++
		}
		return message, err
	})

	if oversized > 0 {
		m.say("%d messages are larger than the target's max_payload of %d bytes: clients can not publish their like there", oversized, payloadMax)
	}
	return err
}

// sendMessages sends messages until next returns nil, and finishes the archive.
func (r *restore) sendMessages(ctx context.Context, next func(context.Context) (*archive.Message, error)) error {
	for more := true; more; {
		err := r.keepAlive(ctx, func() error {
			for len(r.plain) < chunkBytes {
				message, err := next(ctx)
				if message == nil {
					more = false
					return err
				}
				r.plain = archive.AppendMessage(r.plain, message)
			}
			return nil
		})
		if err == nil && more {
			err = r.flush(ctx)
		}
		if err != nil {
			return err
		}
	}
	return r.finish(ctx)
}

// keepAlive sends frames without content while read runs, since the target gives up a restore that stays silent.
func (r *restore) keepAlive(ctx context.Context, read func() error) error {
	done := make(chan error)
	go func() { done <- read() }()

	for {
		select {
		case err := <-done:
			return err
		case <-time.After(time.Second):
		}
		if err := r.transfer.Send(r.target.requester(ctx), archive.AppendFrameStart(nil)); err != nil {
			<-done
			return err
		}
	}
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
		request := map[string]any{"config": config, "state": &info.State}
		if m.stage != nil {
			request["weir_stage"] = m.stage
		}
		if m.replaceLost {
			request["weir_replace_lost"] = true
		}
		var begun jsapi.RestoreResponse
		err := m.target.call(ctx, "STREAM.RESTORE."+m.name, request, &begun)
		switch {
		case err == nil:
			transfer := upload.Transfer{Subject: begun.DeliverSubject, ChunkBytes: int(min(chunkBytes, max(m.target.nc.MaxPayload(), 1)))}
			return &restore{target: m.target, transfer: transfer, packed: archive.AppendFrameStart(nil), replicas: replicas, staged: begun.Staged}, nil
		case refused(err, jsapi.CodeStreamReplicasNotSupported) && replicas == 0:
			replicas = 1
			m.say("gets one replica, as the server is on its own")
		case refused(err, jsapi.CodeClusterNoPeers) && config["placement"] != nil:
			m.say("is tried without its placement %s: %v", config["placement"], err)
			delete(config, "placement")
		case refused(err, jsapi.CodeStreamNameExistRestoreFailed) && !m.replaceLost && time.Now().Before(deadline):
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
	transfer upload.Transfer
	replicas int    // 0: as at the source
	plain    []byte // entries that are not sent yet
	packed   []byte
	staged   *jsapi.StageResponse // nil unless the stream is staged
}

// flush sends the entries, in chunks that the target takes.
func (r *restore) flush(ctx context.Context) error {
	r.packed = archive.AppendFrames(r.packed, r.plain)
	r.plain = r.plain[:0]
	err := r.transfer.Send(r.target.requester(ctx), r.packed)
	r.packed = r.packed[:0]
	return err
}

// finish ends the archive and waits until the stream is restored.
func (r *restore) finish(ctx context.Context) error {
	r.plain = archive.AppendEnd(r.plain)
	if err := r.flush(ctx); err != nil {
		return err
	}
	return r.confirm(ctx)
}

func (r *restore) confirm(ctx context.Context) error {
	return r.transfer.Confirm(r.target.requester(ctx))
}

// abort has a context of its own, since it also follows an interrupt.
func (r *restore) abort() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	r.transfer.Abort(r.target.requester(ctx))
}
