package scenario

import (
	"bytes"
	"encoding/json"
	"fmt"
	"time"

	"weir/model/archive"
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
func TakeBackup(client Client, stream string, consumers bool, done func(*Archive)) {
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
		client.Subscribe(inbox, inbox, func(m *Answer) {
			heard = client.Now()
			taken.data = append(taken.data, m.Payload...)
			if len(m.Reply) > 0 {
				client.Respond(m, "")
			}
			if len(m.Payload) == 0 {
				_, ended = taken.contents()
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
				TakeBackup(client, stream, consumers, done)
			}
		}
		options := object{"deliver_subject": inbox, "no_consumers": !consumers}
		if !client.Steady() {
			options["chunk_size"] = archiveChunkBytes
			options["window_size"] = archiveChunkBytes
		}
		client.Once(apiRequest("STREAM.SNAPSHOT."+stream, options), func(a *Answer) {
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

// contents returns the messages, and whether the archive is complete.
func (a *Archive) contents() (messages []archived, complete bool) {
	var r archive.Reader
	r.Feed(a.data)
	for {
		batch, err := r.Read()
		for _, m := range batch.Messages {
			messages = append(messages, archived{m.Seq, m.Time, string(m.Subject), string(m.Header), string(m.Payload)})
		}
		if err != nil || !batch.More {
			return messages, err == nil && r.Complete() == nil
		}
	}
}

// restoreMax is how long restores may fail without faults. An attempt that a fault has broken off keeps the name for some seconds.
const restoreMax = 30 * time.Second

// Restore sends the archive until its stream exists. If the server keeps refusing it after the faults have ended, done gets the reason.
func (a *Archive) Restore(client Client, done func(refusal string)) {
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
	begin.Wait = AnswerMax
	r.client.Once(begin, func(a *Answer) {
		if begun, ok := succeeded(a); ok {
			r.send(begun.DeliverSubject, r.archive.data)
			return
		}
		r.failed(a)
	})
}

// send sends the rest of the archive in chunks, and then the empty message that ends it.
func (r *restore) send(to string, rest []byte) {
	n := min(len(rest), r.archive.ChunkBytes)
	r.client.Once(Request{Subject: to, Body: rest[:n], Wait: AnswerMax}, func(a *Answer) {
		switch _, ok := succeeded(a); {
		case n == 0 && ok:
			r.done("")
		case n > 0 && a != nil && a.Status == 0 && len(a.Payload) == 0:
			r.client.At(r.client.Now()+int64(r.archive.Pause), func() { r.send(to, rest[n:]) })
		default:
			r.failed(a)
		}
	})
}

// failed tries again, unless an attempt has succeeded after all.
func (r *restore) failed(a *Answer) {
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
