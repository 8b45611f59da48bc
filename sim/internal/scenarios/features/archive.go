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
	"weir/sim/internal/snappy"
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
func TakeBackup(client scenario.Client, stream string, consumers bool) *Archive {
	return takeBackup(client, stream, object{"no_consumers": !consumers})
}

// takeBackup is TakeBackup with any members of the request.
func takeBackup(client scenario.Client, stream string, members object) *Archive {
	for {
		if a := TryBackup(client, stream, members); a != nil {
			return a
		}
	}
}

// TryBackup asks once for the archive of a stream, with further members of the request. It returns nil unless all of it arrives.
func TryBackup(client scenario.Client, stream string, members map[string]any) *Archive {
	client.Await(client.WhenReady)
	d := &download{
		client: client, inbox: fmt.Sprint("_B.", stream, "-", client.Now()),
		archive: &Archive{ChunkBytes: archiveChunkBytes}, heardAt: client.Now(), ended: scenario.NewSignal(client),
	}
	client.Subscribe(d.inbox, d.inbox, d.receive)
	client.Go(func() { d.request(stream, members) })
	d.ended.Wait()

	if !d.complete() {
		return nil
	}
	client.Unsubscribe(d.inbox, 0)
	return d.archive
}

// download is one attempt to take a backup. The response and the chunks take different ways, so either may complete it.
type download struct {
	client       scenario.Client
	inbox        string
	archive      *Archive
	hasAllChunks bool
	heardAt      int64
	// ended fires once the archive is complete, or the chunks have stalled.
	ended *scenario.Signal
}

func (d *download) complete() bool { return d.hasAllChunks && d.archive.Config != nil }

func (d *download) receive(chunk *scenario.Answer) {
	d.heardAt = d.client.Now()
	d.archive.data = append(d.archive.data, chunk.Payload...)
	if len(chunk.Reply) > 0 {
		d.client.Respond(chunk, "")
	}

	if len(chunk.Payload) == 0 {
		_, d.hasAllChunks = d.archive.read()
	}
	if d.complete() {
		d.ended.Fire()
	}
}

// request asks for the backup, and then watches for a stall.
func (d *download) request(stream string, members object) {
	options := object{"deliver_subject": d.inbox}
	maps.Copy(options, members)
	if !d.client.Steady() {
		options["chunk_size"] = archiveChunkBytes
		options["window_size"] = archiveChunkBytes
	}

	answer := d.client.Request(apiRequest("STREAM.SNAPSHOT."+stream, options))
	if begun, ok := succeeded(answer); ok {
		d.archive.Config, d.archive.LastSeq = configOf(answer.Payload), begun.State.Last
	}
	if d.complete() {
		d.ended.Fire()
	}

	for !d.ended.Fired() && !d.client.Rotten() {
		stalledAt := d.heardAt + int64(backupStall)
		if d.client.Now() >= stalledAt {
			d.ended.Fire()
			return
		}
		d.client.SleepUntil(stalledAt)
	}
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
	return archive.Encoder(snappy.Encode).AppendFrames(archive.AppendFrameStart(nil), archive.AppendEnd(plain))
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

// Restore sends the archive until its stream exists. If the server keeps refusing it after the faults have ended, it returns the reason.
func (a *Archive) Restore(client scenario.Client) (refusal string) {
	s, name := script{client: client}, fmt.Sprint(a.Config["name"])
	var failingSince int64 // when an attempt first failed without faults, or 0
	for {
		last, ok := a.tryRestore(client, name)
		if ok {
			return ""
		}
		if failingSince == 0 && client.Steady() {
			failingSince = client.Now()
		}

		s.retrySlowly()
		if s.exists(name) {
			return "" // An attempt has succeeded after all.
		}

		overdue := failingSince != 0 && client.Now()-failingSince > int64(restoreMax)
		switch {
		case overdue && last == nil:
			return "no answer"
		case overdue:
			return fmt.Sprintf("status %d, %s", last.Status, last.Payload)
		}
	}
}

// tryRestore makes one attempt. It returns the last answer, which may be nil.
func (a *Archive) tryRestore(client scenario.Client, name string) (last *scenario.Answer, ok bool) {
	request := apiRequest("STREAM.RESTORE."+name, object{"config": a.Config})
	request.Wait = scenario.AnswerMax
	last = client.Request(request)

	begun, ok := succeeded(last)
	if !ok {
		return last, false
	}
	return a.upload(client, begun.DeliverSubject)
}

// upload sends the archive in chunks, and then the empty message that ends it. It returns the last answer, which may be nil.
func (a *Archive) upload(client scenario.Client, to string) (last *scenario.Answer, ok bool) {
	for chunk := range slices.Chunk(a.data, a.ChunkBytes) {
		last = client.Request(scenario.Request{Subject: to, Body: chunk, Wait: scenario.AnswerMax})
		confirmed := last != nil && last.Status == 0 && len(last.Payload) == 0
		if !confirmed {
			return last, false
		}
		client.Sleep(a.Pause)
	}

	last = client.Request(scenario.Request{Subject: to, Wait: scenario.AnswerMax})
	return last, last.Succeeded()
}
