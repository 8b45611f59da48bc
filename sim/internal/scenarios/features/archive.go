package features

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"weir/model/archive"
	"weir/model/consumer"
	"weir/sim/internal/scenario"
)

// Archive is the backup of a stream.
type Archive struct {
	// Config is the configuration with which it is restored.
	Config object
	// LastSeq is the last sequence of the stream at the backup.
	LastSeq uint64
	// ChunkBytes is the size of the chunks in which it is restored, and Pause the time between two of them.
	ChunkBytes int
	Pause      time.Duration

	data []byte
}

// archiveChunkBytes is the smallest size of chunks, which gives even a small archive several.
const archiveChunkBytes = 1024

// backupStall is how long a client waits for the next chunk before it asks for another backup.
const backupStall = 2 * time.Second

// TakeBackup asks for the archive of a stream until a complete one has arrived. Chunks are core messages, which faults may drop.
func TakeBackup(client scenario.Client, stream string, consumers bool, done func(*Archive)) {
	takeBackup(client, stream, object{"no_consumers": !consumers}, done)
}

// takeBackup is TakeBackup with any members of the request.
func takeBackup(client scenario.Client, stream string, members object, done func(*Archive)) {
	client.WhenReady(func() {
		inbox := fmt.Sprint("_B.", stream, "-", client.Now())
		taken := &Archive{ChunkBytes: archiveChunkBytes}
		ended, over, heard := false, false, client.Now()
		// The response and the chunks take different ways, so either may come last.
		finish := func() {
			if ended && taken.Config != nil && !over {
				over = true
				client.Unsubscribe(inbox, 0)
				done(taken)
			}
		}
		client.Subscribe(inbox, inbox, func(m *scenario.Answer) {
			heard = client.Now()
			taken.data = append(taken.data, m.Payload...)
			if len(m.Reply) > 0 {
				client.Respond(m, "")
			}
			if len(m.Payload) == 0 {
				_, ended = taken.read()
				finish()
			}
		})
		var watch func()
		watch = func() {
			switch stalled := heard + int64(backupStall); {
			case over || client.Rotten():
			case client.Now() < stalled:
				client.At(stalled, watch)
			default:
				over = true
				takeBackup(client, stream, members, done)
			}
		}
		options := object{"deliver_subject": inbox}
		maps.Copy(options, members)
		if !client.Steady() {
			options["chunk_size"] = archiveChunkBytes
			options["window_size"] = archiveChunkBytes
		}
		client.Once(apiRequest("STREAM.SNAPSHOT."+stream, options), func(a *scenario.Answer) {
			if begun, ok := succeeded(a); ok {
				taken.Config, taken.LastSeq = configOf(a.Payload), begun.State.Last
			}
			finish()
			watch()
		})
	})
}

// configOf returns the configuration in a response. Its numbers stay exact.
func configOf(payload []byte) object {
	var decoded struct{ Config object }
	decoder := json.NewDecoder(bytes.NewReader(payload))
	decoder.UseNumber()
	_ = decoder.Decode(&decoded) // without a configuration the backup is taken again
	return decoded.Config
}

// archived is a message of an archive.
type archived struct {
	seq                      uint64
	time                     int64
	subject, header, payload string
}

// contents is what an archive holds.
type contents struct {
	state     archive.State
	consumers []archive.Consumer
	messages  []archived
}

// read decodes the archive, and reports whether it is complete.
func (a *Archive) read() (c contents, complete bool) {
	var r archive.Reader
	r.Feed(a.data)
	for {
		batch, err := r.Read()
		if batch.State != nil {
			c.state = *batch.State
		}
		c.consumers = append(c.consumers, batch.Consumers...)
		for _, m := range batch.Messages {
			c.messages = append(c.messages, archived{m.Seq, m.Time, string(m.Subject), string(m.Header), string(m.Payload)})
		}
		if err != nil || !batch.More {
			return c, err == nil && r.Complete() == nil
		}
	}
}

// encode returns an archive that is no increment.
func (c *contents) encode() []byte {
	state := c.state
	state.Increment, state.Consumers, state.Msgs = nil, len(c.consumers), uint64(len(c.messages))

	plain := state.Append(nil)
	for i := range c.consumers {
		plain = archive.AppendConsumer(plain, &c.consumers[i], state.Time)
	}
	for _, m := range c.messages {
		entry := archive.Message{Seq: m.seq, Time: m.time, Subject: []byte(m.subject), Header: []byte(m.header), Payload: []byte(m.payload)}
		plain = archive.AppendMessage(plain, &entry)
	}
	return archive.AppendFrames(archive.AppendFrameStart(nil), archive.AppendEnd(plain))
}

// find returns the message with a sequence, or nil.
func (c *contents) find(seq uint64) *archived {
	if at, found := slices.BinarySearchFunc(c.messages, seq, bySequence); found {
		return &c.messages[at]
	}
	return nil
}

// progressOf returns the progress of a consumer, or nil.
func (c *contents) progressOf(name string) *consumer.Progress {
	for i := range c.consumers {
		if c.consumers[i].Name == name {
			return &c.consumers[i].Progress
		}
	}
	return nil
}

// restoreMax is how long restores may fail without faults. An attempt that a fault has broken off keeps the name for some seconds.
const restoreMax = 30 * time.Second

// Restore sends the archive until its stream exists. If the server keeps refusing it after the faults have ended, done gets the reason.
func (a *Archive) Restore(client scenario.Client, done func(refusal string)) {
	r := &restore{script: script{client: client}, archive: a, name: fmt.Sprint(a.Config["name"]), done: done}
	r.begin()
}

// restore is a series of attempts to restore an archive.
type restore struct {
	script
	archive *Archive
	name    string
	done    func(refusal string)
	// failingSince is when an attempt first failed without faults, or 0.
	failingSince int64
}

func (r *restore) begin() {
	begin := apiRequest("STREAM.RESTORE."+r.name, object{"config": r.archive.Config})
	begin.Wait = scenario.AnswerMax
	r.client.Once(begin, func(a *scenario.Answer) {
		if begun, ok := succeeded(a); ok {
			r.archive.upload(r.client, begun.DeliverSubject, r.archive.data, func() { r.done("") }, r.failed)
			return
		}
		r.failed(a)
	})
}

// upload sends the rest of the archive in chunks, and then the empty message that ends it.
func (a *Archive) upload(client scenario.Client, to string, rest []byte, done func(), failed func(*scenario.Answer)) {
	n := min(len(rest), a.ChunkBytes)
	client.Once(scenario.Request{Subject: to, Body: rest[:n], Wait: scenario.AnswerMax}, func(got *scenario.Answer) {
		switch _, ok := succeeded(got); {
		case n == 0 && ok:
			done()
		case n > 0 && got != nil && got.Status == 0 && len(got.Payload) == 0:
			client.At(client.Now()+int64(a.Pause), func() { a.upload(client, to, rest[n:], done, failed) })
		default:
			failed(got)
		}
	})
}

// failed tries again, unless an attempt has succeeded after all.
func (r *restore) failed(a *scenario.Answer) {
	reason := "no answer"
	if a != nil {
		reason = fmt.Sprintf("status %d, %s", a.Status, a.Payload)
	}
	if r.failingSince == 0 && r.client.Steady() {
		r.failingSince = r.client.Now()
	}
	r.poll(func() {
		r.call(apiRequest("STREAM.INFO."+r.name, nil), streamNotFound, func(info *reply) {
			switch {
			case info.Error == nil:
				r.done("")
			case r.failingSince != 0 && r.client.Now()-r.failingSince > int64(restoreMax):
				r.done(reason)
			default:
				r.begin()
			}
		})
	})
}
