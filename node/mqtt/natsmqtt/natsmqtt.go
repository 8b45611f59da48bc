// Package natsmqtt converts the five streams in which nats-server keeps the MQTT state of an account into an archive of Weir's one.
//
// Persistent sessions keep their subscriptions, their queues and their exchanges at QoS 2; topics keep their retained messages. nats-server
// stores neither wills nor the packet ids of unacknowledged deliveries, so those deliveries are made anew, as after its own restart.
// Payloads are not kept in memory: one pass over the messages plans, and a second one writes.
package natsmqtt

import (
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"

	"weir/model/archive"
	"weir/model/jsapi"
	"weir/model/mqtt"
	"weir/model/stream"
	"weir/model/subject"
	"weir/node/internal/mapping"
)

// The streams of nats-server.
const (
	sessionStream  = "$MQTT_sess"
	queueStream    = "$MQTT_msgs"
	retainedStream = "$MQTT_rmsgs"
	// heldStream has the publishes at QoS 2 that wait for their PUBREL, and releaseStream the PUBRELs for subscribers.
	heldStream    = "$MQTT_qos2in"
	releaseStream = "$MQTT_out"
)

// Owns reports whether a stream is one of those that Convert reads. As a copy it would mean nothing to Weir.
func Owns(stream string) bool {
	return slices.Contains([]string{sessionStream, queueStream, retainedStream, heldStream, releaseStream}, stream)
}

// Stream is a stream of nats-server.
type Stream struct {
	// Consumers are its consumers.
	Consumers []archive.Consumer
	// Messages yields its messages in order, each valid until the next. It is called twice, and must yield the same.
	Messages iter.Seq2[*archive.Message, error]
}

// Conversion is the stream of Weir's sessions that corresponds to those of nats-server.
type Conversion struct {
	// Config and State describe the stream, which has one replica.
	Config *jsapi.StreamConfig
	State  archive.State
	// Sessions, Queued and Retained count the sessions, the places in their queues, and the retained messages.
	Sessions, Queued, Retained int
	// Notes tell the operator what could not be carried over as it was.
	Notes []string

	streams map[string]Stream
	// taken has, by stream, the ascending sequences of the messages that the archive holds.
	taken map[string][]uint64
}

// Convert plans the conversion of the streams of one account, given by name. A missing one counts as empty. now is in Unix nanoseconds.
func Convert(streams map[string]Stream, now int64) (*Conversion, error) {
	p := &planner{
		Conversion: &Conversion{streams: streams, taken: map[string][]uint64{}},
		sessions:   map[string]mqtt.ComposedSession{},
		queues:     subject.NewSublist[*queue](),
		releases:   subject.NewSublist[*queue](),
		retained:   map[string]retainedMessage{},
	}
	// Messages are taken in the order of contentStreams.
	for _, step := range []func() error{p.planSessions, p.planReleases, p.planRetained, p.planQueued, p.planHeld, p.finish} {
		if err := step(); err != nil {
			return nil, err
		}
	}

	c := p.Conversion
	c.State.Time = now
	c.Config = &jsapi.StreamConfig{
		Name: mqtt.StreamName, Description: "Sessions and retained messages of MQTT clients", Subjects: []string{stream.MQTTPrefix + ">"},
		Storage: jsapi.FileStorage, Replicas: 1,
	}
	return c, nil
}

// each visits the messages of a stream up to the first error.
func (c *Conversion) each(name string, visit func(*archive.Message) error) error {
	messages := c.streams[name].Messages
	if messages == nil {
		return nil
	}

	for m, err := range messages {
		if err == nil {
			err = visit(m)
		}
		if err != nil {
			return fmt.Errorf("stream %s: %w", name, err)
		}
	}
	return nil
}

// contentStreams hold application messages. This is their order in the archive.
var contentStreams = []string{retainedStream, queueStream, heldStream}

// writeBytes is about how much of an archive is compressed and written at a time.
const writeBytes = 256 << 10

// WriteArchive writes the compressed archive, as a restore takes it.
func (c *Conversion) WriteArchive(w io.Writer) error {
	plain, packed := c.State.Append(nil), archive.AppendFrameStart(nil)
	flush := func() error {
		packed = archive.AppendFrames(packed, plain)
		_, err := w.Write(packed)
		plain, packed = plain[:0], packed[:0]
		return err
	}

	out := archive.Message{Time: c.State.Time}
	for _, name := range contentStreams {
		wanted := c.taken[name]
		err := c.each(name, func(stored *archive.Message) error {
			if len(wanted) == 0 || wanted[0] != stored.Seq {
				return nil
			}
			wanted = wanted[1:]
			m, _ := decode(name, stored) // the plan has checked it

			out.Seq++
			out.Subject = append(append(out.Subject[:0], stream.MQTTPrefix...), m.Subject...)
			out.Header = mapping.AppendHeader(out.Header[:0], m.QoS, nil)
			out.Payload = m.Payload
			if plain = archive.AppendMessage(plain, &out); len(plain) < writeBytes {
				return nil
			}
			return flush()
		})
		if err != nil {
			return err
		}
	}
	if out.Seq != c.State.LastSeq {
		return errors.New("the MQTT streams have changed during their conversion; stop the clients and try again")
	}

	plain = archive.AppendEnd(plain)
	return flush()
}
