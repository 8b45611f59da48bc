package importer

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"time"

	"weir/model/archive"
	"weir/model/jsapi"
	"weir/model/mqtt"
	"weir/node/mqtt/natsmqtt"
)

// convertedFrom is the key in the metadata of converted sessions by which a later run recognizes them.
const convertedFrom = "weir.converted_from"

// convertMQTT turns the MQTT streams of nats-server into Weir's, and returns how many of them have arrived by that.
func (o *Options) convertMQTT(ctx context.Context, all survey) int {
	streams := maps.Clone(all)
	maps.DeleteFunc(streams, func(name string, _ view) bool { return !natsmqtt.Owns(name) })
	if len(streams) == 0 {
		return 0
	}

	m := o.migration(mqtt.StreamName)
	err := m.convert(ctx, streams)
	if err == nil {
		return len(streams)
	}
	m.say("NOT COPIED: the MQTT sessions and retained messages: %v", err)
	return 0
}

// checkTakesSessions fails unless the target can restore Weir's MQTT sessions. Any server would take their stream, to no effect.
func (a api) checkTakesSessions(ctx context.Context) error {
	if foreign, _ := a.isNATSServer(ctx, mqtt.StreamName); foreign {
		return errors.New("only Weir at cluster version 7 takes MQTT sessions and retained messages; devices have to subscribe again there")
	}

	ctx, cancel := context.WithTimeout(ctx, requestTimeout/3) // nats-server does not answer
	defer cancel()

	// No client id has a NUL, so this ends no session.
	if err := a.call(ctx, "MQTT.SESSION.DELETE", jsapi.MQTTSessionRequest{ClientID: "\x00"}, &struct{}{}); err != nil {
		return fmt.Errorf("only Weir at cluster version 7 takes MQTT sessions and retained messages: %w", err)
	}
	return nil
}

func (m *migration) convert(ctx context.Context, streams survey) error {
	present, err := m.target.info(ctx, m.name)
	switch {
	case err == nil && present.Config.Metadata[convertedFrom] == streams.digest():
		m.say("was there already, converted from the same MQTT streams")
		return nil
	case err == nil && m.target.discardExpendableSessions(ctx):
	case err == nil:
		return errors.New("the target has others already; to give these up, keep devices away and delete this stream there")
	case !refused(err, jsapi.CodeStreamNotFound):
		return err
	}
	if err := m.target.checkTakesSessions(ctx); err != nil {
		return err
	}

	inputs := map[string]natsmqtt.Stream{}
	replicas := 1
	for name, v := range streams {
		if inputs[name], err = m.mqttInput(ctx, v); err != nil {
			return fmt.Errorf("stream %s: %w", name, err)
		}
		replicas = max(replicas, v.info.Config.Replicas)
	}
	converted, err := natsmqtt.Convert(inputs, time.Now().UnixNano())
	if err != nil {
		return err
	}

	converted.Config.Replicas = cmp.Or(m.Replicas, replicas)
	converted.Config.Metadata = map[string]string{convertedFrom: streams.digest()}
	if err := m.sendConversion(ctx, converted); err != nil {
		return err
	}

	for _, note := range converted.Notes {
		m.say("%s", note)
	}
	m.say("%d sessions, %d queued and %d retained messages, converted", converted.Sessions, converted.Queued, converted.Retained)
	return nil
}

func (m *migration) mqttInput(ctx context.Context, v view) (natsmqtt.Stream, error) {
	_, consumers, err := m.source.head(ctx, v)
	for _, c := range consumers {
		if info := v.consumers[c.Name]; info != nil && info.Delivered.Consumer > c.Progress.Delivered.Consumer {
			m.say("the subscription to %q gets up to %d messages again, since the source does not tell which %d of them are in flight",
				c.Config.FilterSubject, info.Delivered.Consumer-c.Progress.Delivered.Consumer, info.NumAckPending)
		}
	}

	messages := func(yield func(*archive.Message, error) bool) {
		from := m.source.openByRequests(v)
		defer from.close()
		for {
			message, err := from.next(ctx)
			if err != nil {
				yield(nil, err)
			}
			if message == nil || !yield(message, nil) {
				return
			}
		}
	}
	return natsmqtt.Stream{Consumers: consumers, Messages: messages}, err
}

func (m *migration) sendConversion(ctx context.Context, converted *natsmqtt.Conversion) error {
	info := &streamInfo{}
	if err := json.Unmarshal(converted.Config.AppendJSON(nil), &info.rawConfig); err != nil {
		return err
	}

	// Reading by requests can take longer than a restore waits for a chunk.
	file, err := newSpool()
	if err != nil {
		return err
	}
	defer file.discard()
	if err := converted.WriteArchive(file); err != nil {
		return err
	}

	to, err := m.beginRestore(ctx, info)
	if err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	defer to.abort()

	return to.transfer.SendAll(m.target.requester(ctx), func(w io.Writer) error {
		_, err := io.Copy(w, io.NewSectionReader(file, 0, math.MaxInt64))
		return err
	})
}

// digest changes with the messages of the streams.
func (s survey) digest() string {
	sum := sha256.New()
	for _, name := range slices.Sorted(maps.Keys(s)) {
		state := &s[name].info.State
		fmt.Fprintln(sum, name, state.LastSeq, state.Msgs, state.Bytes)
	}
	return fmt.Sprintf("%.8x", sum.Sum(nil))
}
