package integration

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"weir/disk/memfs"
	"weir/disk/vfs"
	"weir/model/archive"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/node/engine"
	"weir/node/event"
	"weir/node/storage"
)

// delivered is a message that a client was sent.
type delivered struct {
	subject, reply, header string
	payload                []byte
}

// subjects lists the messages of an archive.
func subjects(t *testing.T, data []byte) (text string, state jsapi.StreamState) {
	t.Helper()
	var r archive.Reader
	r.Feed(data)
	for {
		b, err := r.Read()
		if err != nil {
			t.Fatal(err)
		}
		if b.State != nil {
			state = b.State.StreamState
		}
		for _, m := range b.Messages {
			text += fmt.Sprintf("%d %s %d;", m.Seq, m.Subject, len(m.Payload))
		}
		if !b.More {
			if err := r.Complete(); err != nil {
				t.Fatal(err)
			}
			return text, state
		}
	}
}

const backedUp = `{"name":"S","subjects":["s.>"],"retention":"limits","storage":%q,"max_msgs_per_subject":1}`

// backupRig has a stream of 30 messages of 900 bytes that do not compress well, and a consumer with messages pending.
func backupRig(t *testing.T, storage string) *rig {
	r := newRig(t, nil)
	r.open(1, `"headers":true`)
	r.send(1, "SUB answer 1\r\nSUB chunks 2\r\n")
	r.api("STREAM.CREATE.S", fmt.Sprintf(backedUp, storage))
	for i := range 30 {
		body := make([]byte, 900)
		for k := range body {
			body[k] = byte('!' + (k*k*(i+7)+k*31)%90)
		}
		r.pub(1, fmt.Sprintf("s.%d", i), "", string(body))
	}
	r.api("STREAM.PURGE.S", `{"seq":4}`)
	r.api("CONSUMER.CREATE.S.c", `{"stream_name":"S","config":{"name":"c","durable_name":"c","ack_policy":"explicit"}}`)
	r.pub(1, "$JS.API.CONSUMER.MSG.NEXT.S.c", "answer", `{"batch":5}`)
	r.read(1)
	return r
}

// TestBackupWithOddSubjectsRestores stores subjects that a client can publish to, though it could not subscribe to them.
func TestBackupWithOddSubjectsRestores(t *testing.T) {
	for _, odd := range []string{"s.>.x", "s.*", "s.a\fb", "s.a\rb", "s.a..b", "s.a.", "s" + strings.Repeat(".x", 300)} {
		r := backupRig(t, "file")
		r.pub(1, odd, "", "x")
		r.read(1)
		data, _ := r.backup("S", nil)
		r.api("STREAM.DELETE.S", "")
		if answer := r.restore(fmt.Sprintf(backedUp, "file"), data); answer["error"] != nil {
			t.Errorf("%.20q: %v", odd, answer["error"])
		}
	}
}

// TestBackupIsOfOneMoment has messages replaced, deleted and purged while the first chunk of a backup is on its way.
func TestBackupIsOfOneMoment(t *testing.T) {
	for _, storage := range []string{"file", "memory"} {
		r := backupRig(t, storage)
		want, _ := r.backup("S", nil)
		wanted, state := subjects(t, want)
		got, end := r.backup("S", func() {
			r.pub(1, "s.7", "", "replaced")
			r.api("STREAM.MSG.DELETE.S", `{"seq":9,"no_erase":true}`)
			r.api("STREAM.PURGE.S", `{}`)
			r.pub(1, "s.8", "", "new")
		})
		if end != "NATS/1.0 204" {
			t.Fatalf("%s: the backup ends with %q", storage, end)
		}
		if text, _ := subjects(t, got); text != wanted || state.Msgs != 27 || strings.Count(text, ";") != 27 {
			t.Fatalf("%s: a backup during changes has\n%s\nwant\n%s", storage, text, wanted)
		}
	}
}

// TestBackupOutlastsAPurgeOnAFullDisk backs up messages that their blocks had no space for.
func TestBackupOutlastsAPurgeOnAFullDisk(t *testing.T) {
	r := newRig(t, func(config *engine.Config) { config.JetStream.BlockBytes = 256 << 10 })
	r.open(1, `"headers":true`)
	r.send(1, "SUB answer 1\r\nSUB chunks 2\r\n")
	r.api("STREAM.CREATE.S", `{"name":"S"}`)
	const messages = 256 // more than a backup reads ahead
	noise, body := rand.NewChaCha8([32]byte{}), make([]byte, 16<<10)
	for i := range messages {
		if i == 20 {
			r.disk.Inject(memfs.Fault{On: memfs.OpWrite, Under: "data/" + storage.GroupDir(meta.FirstGroup) + "/msgs", Err: vfs.ErrNoSpace})
		}
		_, _ = noise.Read(body)
		r.pub(1, "S", "", string(body))
	}
	data, end := r.backup("S", func() { r.pub(1, "$JS.API.STREAM.PURGE.S", "", "") })
	if end != "NATS/1.0 204" {
		t.Fatalf("the backup ends with %q", end)
	}
	if text, _ := subjects(t, data); strings.Count(text, ";") != messages {
		t.Errorf("the backup has %d messages", strings.Count(text, ";"))
	}
}

// TestBackupKeepsASubjectOfZeros has a subject that looks as if it had been overwritten.
func TestBackupKeepsASubjectOfZeros(t *testing.T) {
	r := backupRig(t, "file")
	r.api("STREAM.CREATE.Z", `{"name":"Z","subjects":["\u0000"]}`)
	r.pub(1, "\x00", "", "kept")
	data, _ := r.backup("Z", nil)
	if text, state := subjects(t, data); text != "1 \x00 4;" {
		t.Errorf("the backup of %d messages has %q", state.Msgs, text)
	}
}

// TestRestoredStreamAppearsWhole checks that a stream being restored is invisible until the last chunk.
func TestRestoredStreamAppearsWhole(t *testing.T) {
	r := backupRig(t, "file")
	before := r.api("STREAM.INFO.S", "")["state"]
	consumer := r.api("CONSUMER.INFO.S.c", "")
	config := fmt.Sprintf(backedUp, "file")
	data, _ := r.backup("S", nil)
	if answer := r.restore(config, data); !strings.Contains(fmt.Sprint(answer), "10130") {
		t.Fatalf("a restore over a stream that exists: %v", answer)
	}
	r.api("STREAM.DELETE.S", "")
	if answer := r.restore(config, data[:len(data)/2]); !strings.Contains(fmt.Sprint(answer), "10062") {
		t.Fatalf("a restore of half an archive: %v", answer)
	}
	to := r.api("STREAM.RESTORE.S", `{"config":`+config+`}`)["deliver_subject"].(string)
	r.pub(1, to, "answer", string(data[:len(data)/2]))
	r.read(1)
	if info := r.api("STREAM.INFO.S", ""); !strings.Contains(fmt.Sprint(info), "10059") {
		t.Fatalf("a stream that is being restored: %v", info)
	}
	r.restart() // the client does not go on
	r.open(1, `"headers":true`)
	r.send(1, "SUB answer 1\r\nSUB chunks 2\r\n")
	if answer := r.restore(config, data); answer["error"] != nil {
		t.Fatalf("a restore after one that was cut off: %v", answer)
	}
	after := r.api("STREAM.INFO.S", "")["state"]
	if fmt.Sprint(after) != fmt.Sprint(before) {
		t.Fatalf("the restored stream has\n%v, it had\n%v", after, before)
	}
	again := r.api("CONSUMER.INFO.S.c", "")
	for _, field := range []string{"num_ack_pending", "num_pending", "num_redelivered"} {
		if fmt.Sprint(again[field]) != fmt.Sprint(consumer[field]) {
			t.Errorf("%s of the restored consumer is %v, it was %v", field, again[field], consumer[field])
		}
	}
}

// TestBackupAtTheEndOfARestore asks for a backup after each round of disk operations that ends a restore. The stream is either unknown or
// has its final configuration.
func TestBackupAtTheEndOfARestore(t *testing.T) {
	config := fmt.Sprintf(backedUp, "file")
	for rounds, restored := 0, false; !restored; rounds++ {
		r := backupRig(t, "file")
		data, _ := r.backup("S", nil)
		r.api("STREAM.DELETE.S", "")
		to := r.api("STREAM.RESTORE.S", `{"config":`+config+`}`)["deliver_subject"].(string)
		r.pub(1, to, "answer", string(data))
		r.read(1)
		r.open(2, `"headers":true`)
		r.send(2, "SUB began 1\r\n")

		r.roundsMax = 1
		r.pub(1, to, "answer", "")
		r.roundsMax = rounds + 1
		r.settle()
		restored = r.read(1) != ""

		r.roundsMax = 0
		r.pub(2, "$JS.API.STREAM.SNAPSHOT.S", "began", `{"deliver_subject":"began"}`)
		var answer jsapi.SnapshotResponse
		if err := json.Unmarshal(r.messages(2)[0].payload, &answer); err != nil {
			t.Fatal(err)
		}

		unknown := jsapi.CodeStreamNotFound.Is(answer.Error) && !restored
		if !unknown && (answer.Error != nil || answer.Config.Restoring()) {
			t.Errorf("after %d rounds: error %v, configuration %+v", rounds, answer.Error, answer.Config)
		}
	}
}

// TestRestoreTakesChunksWhileItReads sends chunks without waiting for responses: every second chunk arrives while the storage worker is
// still reading the previous ones.
func TestRestoreTakesChunksWhileItReads(t *testing.T) {
	r := backupRig(t, "file")
	data, _ := r.backup("S", nil)
	for _, chunks := range []int{20, 21} {
		r.api("STREAM.DELETE.S", "")
		to := r.api("STREAM.RESTORE.S", `{"config":`+fmt.Sprintf(backedUp, "file")+`}`)["deliver_subject"].(string)
		var read []event.Input
		for chunk := range slices.Chunk(data, (len(data)+chunks-1)/chunks) {
			ops, _, err := r.parsers[1].Feed(fmt.Appendf(nil, "PUB %s answer %d\r\n%s\r\n", to, len(chunk), chunk), nil)
			if err != nil {
				t.Fatal(err)
			}
			r.node.Step(event.Input{Kind: event.Ops, Conn: 1, Ops: ops})
			r.node.StepAll(read)
			orders := r.ops
			r.ops, read = nil, nil
			for _, c := range r.node.Storage().Do(orders, nil) {
				read = append(read, event.Input{Kind: event.Done, Done: c})
			}
		}
		r.node.StepAll(read)
		r.settle()
		r.read(1)
		r.pub(1, to, "answer", "")
		if answers := r.messages(1); len(answers) != 1 || !bytes.Contains(answers[0].payload, []byte(`"messages":27`)) {
			t.Fatalf("the last of %d chunks has the answers %s", chunks, answers)
		}
	}
}

// gathered returns how many messages a stream has, and the error of its first source or its mirror.
func (r *rig) gathered(stream string) string {
	r.t.Helper()
	info := r.api("STREAM.INFO."+stream, "")
	state, _ := info["state"].(map[string]any)
	from, _ := info["mirror"].(map[string]any)
	if sources, _ := info["sources"].([]any); len(sources) > 0 {
		from, _ = sources[0].(map[string]any)
	}
	return fmt.Sprint(state["messages"], " ", from["error"])
}

// TestRestoredStreamResumesItsSources restores a stream with sources. Messages that it had already copied are not copied again; those
// published to the origin meanwhile are.
func TestRestoredStreamResumesItsSources(t *testing.T) {
	r := newRig(t, nil)
	r.open(1, `"headers":true`)
	r.send(1, "SUB answer 1\r\nSUB chunks 2\r\n")
	r.api("STREAM.CREATE.O", `{"name":"O","subjects":["o.*"]}`)
	for _, subject := range []string{"o.a", "o.b", "o.a", "o.a"} {
		r.pub(1, subject, "", "x")
	}
	config := `{"name":"S","subjects":["s"],"sources":[{"name":"O","filter_subject":"o.a"},{"name":"O","subject_transforms":[{"src":"o.b","dest":"b"}]}]}`
	r.api("STREAM.CREATE.S", config)
	if got := r.gathered("S"); got != "4 <nil>" {
		t.Fatalf("gathered %s", got)
	}
	data, _ := r.backup("S", nil)
	r.api("STREAM.DELETE.S", "")
	r.pub(1, "o.a", "", "x")
	r.restore(config, data)
	if got := r.gathered("S"); got != "5 <nil>" {
		t.Fatalf("after the restore %s", got)
	}
	r.restart()
	r.open(1, `"headers":true`)
	r.send(1, "SUB answer 1\r\n")
	r.pub(1, "o.b", "", "x")
	if got := r.gathered("S"); got != "6 <nil>" {
		t.Fatalf("after a restart %s", got)
	}
}

// TestRestoredOriginIsFound restores an origin that other streams are waiting to copy.
func TestRestoredOriginIsFound(t *testing.T) {
	r := newRig(t, nil)
	r.open(1, `"headers":true`)
	r.send(1, "SUB answer 1\r\nSUB chunks 2\r\n")
	r.api("STREAM.CREATE.O", `{"name":"O","subjects":["o"]}`)
	r.pub(1, "o", "", "x")
	data, _ := r.backup("O", nil)
	r.api("STREAM.DELETE.O", "")
	r.api("STREAM.CREATE.M", `{"name":"M","mirror":{"name":"O"}}`)
	r.api("STREAM.CREATE.S", `{"name":"S","sources":[{"name":"O"}]}`)
	r.restore(`{"name":"O","subjects":["o"]}`, data)
	for _, stream := range []string{"M", "S"} {
		if got := r.gathered(stream); got != "1 <nil>" {
			t.Errorf("%s has %s", stream, got)
		}
	}
}

// TestRestoredQueueGathersNothingAgain restores a work queue whose sourced messages were all acknowledged, so the archive contains none of
// them.
func TestRestoredQueueGathersNothingAgain(t *testing.T) {
	r := newRig(t, nil)
	r.open(1, `"headers":true`)
	r.send(1, "SUB answer 1\r\nSUB chunks 2\r\n")
	r.api("STREAM.CREATE.O", `{"name":"O","subjects":["o"]}`)
	r.pub(1, "o", "", "x")
	config := `{"name":"S","retention":"workqueue","sources":[{"name":"O"}]}`
	r.api("STREAM.CREATE.S", config)
	r.api("CONSUMER.CREATE.S.c", `{"stream_name":"S","config":{"name":"c","durable_name":"c","ack_policy":"explicit"}}`)
	r.pub(1, "$JS.API.CONSUMER.MSG.NEXT.S.c", "answer", "")
	for _, m := range r.messages(1) {
		r.pub(1, m.reply, "", "")
	}
	if got := r.gathered("S"); got != "0 <nil>" {
		t.Fatalf("after an acknowledgement %s", got)
	}
	data, _ := r.backup("S", nil)
	r.api("STREAM.DELETE.S", "")
	r.restore(config, data)
	if got := r.gathered("S"); got != "0 <nil>" {
		t.Fatalf("after the restore %s", got)
	}
	r.pub(1, "o", "", "x")
	if got := r.gathered("S"); got != "1 <nil>" {
		t.Fatalf("after another message %s", got)
	}
}

// expectRestorable backs up the stream S, deletes it and restores it.
func (r *rig) expectRestorable(config string) {
	r.t.Helper()
	data, _ := r.backup("S", nil)
	r.api("STREAM.DELETE.S", "")
	if answer := r.restore(config, data); answer["error"] != nil {
		r.t.Error(answer["error"])
	}
}

// TestBackupWithDeepScheduleTargetRestores uses a header, which has room for a longer subject than a control line.
func TestBackupWithDeepScheduleTargetRestores(t *testing.T) {
	const config = `{"name":"S","subjects":["s.>"],"retention":"limits","storage":"file","allow_msg_schedules":true}`
	r := newRig(t, nil)
	r.open(1, `"headers":true`)
	r.send(1, "SUB answer 1\r\nSUB chunks 2\r\n")
	r.api("STREAM.CREATE.S", config)
	hdr := "NATS/1.0\r\nNats-Schedule: @at 1990-01-01T00:00:00Z\r\nNats-Schedule-Target: s" + strings.Repeat(".x", 30_000) + "\r\n\r\n"
	r.send(1, fmt.Sprintf("HPUB s.schedule %d %[1]d\r\n%s\r\n", len(hdr), hdr))
	r.sleep(2e9)
	r.read(1)
	if state := r.api("STREAM.INFO.S", "")["state"].(map[string]any); state["last_seq"] != 2.0 {
		t.Fatalf("the schedule has not fired: %v", state)
	}
	r.expectRestorable(config)
}

func TestRestoredConsumerWaitsForTheSequenceOfItsReset(t *testing.T) {
	r := backupRig(t, "file")
	r.api("CONSUMER.RESET.S.c", `{"seq":33}`)
	data, _ := r.backup("S", nil)
	r.api("STREAM.DELETE.S", "")
	r.restore(fmt.Sprintf(backedUp, "file"), data)

	for seq := 31; seq <= 33; seq++ {
		r.pub(1, fmt.Sprint("s.", seq), "", "new")
	}
	r.pub(1, "$JS.API.CONSUMER.MSG.NEXT.S.c", "answer", `{"batch":1}`)
	if got := r.messages(1); len(got) != 1 || got[0].subject != "s.33" {
		t.Errorf("the consumer delivers %q", got)
	}
}

// The nats tool restores the archive of a stream that has not used its skip yet.
func TestAnArchiveWithASkipGetsAnOrdinaryAnswer(t *testing.T) {
	r := newRig(t, func(*engine.Config) {}).withClient()
	r.send(1, "SUB answer 2\r\n")
	state := archive.State{SequenceFloor: 9}
	data := archive.AppendFrames(archive.AppendFrameStart(nil), archive.AppendEnd(state.Append(nil)))
	if answer := r.restore(`{"name":"S"}`, data); answer["error"] != nil || answer["weir_next_seq"] != nil {
		t.Errorf("the answer is %v", answer)
	}
	r.pub(1, "S", "", "")
	if info := r.mustAPI("STREAM.INFO.S", ""); !strings.Contains(info, `"last_seq":9,`) {
		t.Errorf("the stream is %s", info)
	}
}
