//go:build unix

package main

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"weir/cmd/internal/servertest/testbed"
	"weir/disk/record"
)

var (
	recordWith  = flag.String("record-with", "", "record data directories with this binary of a release")
	recordTo    = flag.String("record-to", "../../node/integration/testdata/releases", "where the recordings go")
	recordKey   = flag.String("record-key", "", "encrypt the directories of the servers that are killed")
	recordSeeds = flag.Uint64("record-seeds", 1, "the number of histories for each kind of recording")
)

// recordedDirectories is what TestDirectoriesOfReleases of node/integration reads.
type recordedDirectories struct {
	Key  string
	Wall int64
	// Disks has the files of each server.
	Disks []map[string]recordedFile
	// Seen are the last requests of a client, and the responses.
	Seen []recordedRequest
	MQTT *recordedMQTT
}

// recordedFile has Size bytes: Data, and then zeros.
type recordedFile struct {
	Size int
	Data []byte
}

type recordedRequest struct{ Subject, Request, Response string }

// TestRecordDirectories runs a release under a random history with updates, and saves its data directories with what a client saw last.
// In a cluster one server dies early, so that the logs have different lengths.
func TestRecordDirectories(t *testing.T) {
	if *recordWith == "" {
		t.Skip("needs -record-with")
	}
	for seed := range *recordSeeds {
		for _, nodes := range []int{1, 3} {
			for _, killed := range []bool{false, true} {
				t.Run(fmt.Sprint(seed, nodes, killed), func(t *testing.T) { recordDirectories(t, seed, nodes, killed) })
			}
		}
	}
}

func recordDirectories(t *testing.T, seed uint64, nodes int, killed bool) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	var result recordedDirectories
	options := testbed.Options{Nodes: nodes, Dir: t.TempDir(), Command: []string{*recordWith}, Name: "C", Prefix: "n", Anonymous: true}
	if killed && *recordKey != "" {
		result.Key = *recordKey
		options.JetStream = fmt.Sprintf("key: %q", result.Key)
	}
	var err error
	options.Addresses, err = testbed.FreeAddresses(nodes, 0)
	check(err)
	c, err := testbed.New(options)
	check(err)
	defer c.KillAll()
	for i, s := range c.Servers { // the identities that the tests of node/integration give their servers
		check(s.Configure(s.MQTTBlock()))
		line := fmt.Sprintf("weir server %016x", 101+i)
		check(os.MkdirAll(filepath.Join(s.DataDir(), "jetstream"), 0o700))
		check(os.WriteFile(filepath.Join(s.DataDir(), "jetstream/identity"), fmt.Appendf(nil, "%s %08x\n", line, record.Checksum(0, []byte(line))), 0o600))
	}
	h := &randomHistory{t: t, nodes: nodes, configs: map[string]map[string]any{}}
	h.start(c)
	format, err := os.ReadFile(filepath.Join(c.Servers[0].DataDir(), "jetstream/format"))
	check(err)
	version := strings.TrimSuffix(strings.Fields(string(format))[2], ",")
	name := fmt.Sprintf("format%s-servers%d-%s-%d.json.gz", version, nodes, map[bool]string{false: "stopped", true: "killed"}[killed], seed)
	refuseToReplace(t, filepath.Join(*recordTo, name))
	h.Rand = rand.New(rand.NewPCG(seed, uint64(record.Checksum(0, []byte(name)))))

	h.createStreams("A", "B", "C")
	h.run(150)
	result.MQTT = h.createSessions(c.Servers[0])
	h.publishMQTT(c.Servers[0], result.MQTT, 4<<10)
	// The stop checkpoints the streams with large messages, and leaves the others to their logs.
	h.request("A.large", strings.Repeat("x", 70<<10), nil)
	for _, s := range c.Servers {
		check(s.Stop())
	}
	h.start(c)
	h.run(100)
	if nodes > 1 {
		c.Servers[nodes-1].Kill()
		h.awaitLeaders()
	}
	h.createStreams("D")
	h.lowerLimit()
	h.run(100)
	h.publishMQTT(c.Servers[0], result.MQTT, 3)
	result.Seen = h.observe()
	for _, s := range c.Servers {
		if killed {
			s.Kill()
		} else if s.Running() {
			check(s.Stop())
		}
		files, err := readDirectory(filepath.Join(s.DataDir(), "jetstream"))
		check(err)
		result.Disks = append(result.Disks, files)
	}
	result.Wall = time.Now().UnixNano()

	var data bytes.Buffer
	zipped := gzip.NewWriter(&data)
	check(errors.Join(json.NewEncoder(zipped).Encode(result), zipped.Close(), os.MkdirAll(*recordTo, 0o755)))
	check(os.WriteFile(filepath.Join(*recordTo, name), data.Bytes(), 0o644))
}

func refuseToReplace(t *testing.T, recording string) {
	t.Helper()
	if _, err := os.Stat(recording); err == nil {
		t.Fatalf("%s exists, and the recording of a release is never replaced", recording)
	}
}

// readDirectory returns the files of a data directory, without those that only reserve space.
func readDirectory(dir string) (map[string]recordedFile, error) {
	files, root := map[string]recordedFile{}, os.DirFS(dir)
	return files, fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || strings.HasSuffix(name, "reserve") {
			return err
		}
		data, err := fs.ReadFile(root, name)
		written := bytes.TrimRight(data, "\x00")
		if spare := strings.HasSuffix(name, ".seg") && len(written) == 0; !spare {
			files[name] = recordedFile{Size: len(data), Data: written}
		}
		return err
	})
}

// randomHistory makes random requests. Those that the release refuses are part of it. Nothing in it depends on the time that passes afterwards.
type randomHistory struct {
	*rand.Rand
	t     *testing.T
	conn  *nats.Conn
	nodes int

	streams []string
	configs map[string]map[string]any // of the streams, as last accepted
	replies []string                  // of the deliveries so far
}

var recordedConsumers = []string{"x", "y"}

func oneOf[T any](h *randomHistory, values ...T) T { return values[h.IntN(len(values))] }

func (h *randomHistory) start(c *testbed.Cluster) {
	err := errors.Join(c.StartAll(), c.AwaitHealthy(h.t.Context()))
	if err == nil {
		h.conn, err = nats.Connect(c.URL(0), nats.NoReconnect(), nats.UseOldRequestStyle())
	}
	if err != nil {
		h.t.Fatal(err, c.LogTails())
	}
	h.t.Cleanup(h.conn.Close)
	h.awaitLeaders()
}

// awaitLeaders waits until the catalog and all streams answer.
func (h *randomHistory) awaitLeaders() {
	ctx, cancel := context.WithTimeout(h.t.Context(), time.Minute)
	defer cancel()
	subjects := []string{"STREAM.NAMES"}
	for _, name := range h.streams {
		subjects = append(subjects, "STREAM.INFO."+name)
	}
	for _, subject := range subjects {
		if err := testbed.Retry(ctx, func(ctx context.Context) error { return testbed.Admin{Conn: h.conn}.Request(ctx, subject, nil, nil) }); err != nil {
			h.t.Fatal(subject, err)
		}
	}
}

// request returns the response, which is empty if there is none.
func (h *randomHistory) request(subject, body string, header nats.Header) *nats.Msg {
	m, err := h.conn.RequestMsg(&nats.Msg{Subject: subject, Data: []byte(body), Header: header}, testbed.AnswerMax)
	if err != nil {
		return new(nats.Msg)
	}
	return m
}

func (h *randomHistory) api(subject string, request any) (accepted bool) {
	body, _ := json.Marshal(request)
	response := h.request("$JS.API."+subject, string(body), nil).Data
	return len(response) > 0 && !bytes.Contains(response, []byte(`"error"`))
}

func (h *randomHistory) createStreams(names ...string) {
	for _, name := range names {
		config := map[string]any{"name": name, "subjects": []string{name + ".*"}, "num_replicas": h.nodes, "allow_rollup_hdrs": true}
		if name == "C" {
			config["retention"] = oneOf(h, "interest", "workqueue")
		}
		if !h.api("STREAM.CREATE."+name, config) {
			delete(config, "retention") // the first release has neither
			if !h.api("STREAM.CREATE."+name, config) {
				h.t.Fatal("cannot create ", name)
			}
		}
		h.streams = append(h.streams, name)
		h.configs[name] = config
	}
	h.awaitLeaders()
}

func (h *randomHistory) update(stream string, changes map[string]any) {
	for field, value := range h.configs[stream] {
		if _, changed := changes[field]; !changed {
			changes[field] = value
		}
	}
	if h.api("STREAM.UPDATE."+stream, changes) {
		h.configs[stream] = changes
	}
}

// lowerLimit adds a stream whose messages depend on rules.DiscardNewKeepsSurplus, and which the random requests leave alone.
func (h *randomHistory) lowerLimit() {
	h.createStreams("LIMIT")
	h.update("LIMIT", map[string]any{"discard": "new", "discard_new_per_subject": true, "max_msgs_per_subject": 2})
	h.request("LIMIT.a", "a1", nil)
	h.request("LIMIT.a", "a2", nil)
	h.update("LIMIT", map[string]any{"max_msgs_per_subject": 1})
	h.update("LIMIT", map[string]any{"max_msgs_per_subject": 2})
	h.request("LIMIT.a", "a3", nil)
	h.request("LIMIT.b", "b1", nil)
}

func (h *randomHistory) run(requests int) {
	for range requests {
		stream, consumer := oneOf(h, h.streams[:min(len(h.streams), 4)]...), oneOf(h, recordedConsumers...)
		subject := stream + "." + oneOf(h, "a", "a", "b", "c", "d")
		switch n := h.IntN(100); {
		case n < 45:
			header := oneOf(h, nil, nil, nil, nil, nats.Header{"Nats-Msg-Id": {fmt.Sprint(h.IntN(20))}}, nats.Header{"KV-Operation": {"PURGE"}})
			if h.IntN(15) == 0 {
				header = nats.Header{"Nats-Rollup": {"sub"}}
			}
			h.request(subject, fmt.Sprint(h.IntN(1000)), header)
		case n < 52:
			discard := oneOf(h, "old", "new")
			h.update(stream, map[string]any{
				"max_msgs_per_subject": oneOf(h, -1, 2, 4, 8), "max_msgs": oneOf(h, -1, -1, 15), "discard": discard,
				"discard_new_per_subject": discard == "new" && h.IntN(2) == 0,
			})
		case n < 62:
			h.putConsumer(stream, consumer)
		case n < 78:
			for range 1 + h.IntN(3) {
				if m := h.request("$JS.API.CONSUMER.MSG.NEXT."+stream+"."+consumer, `{"batch":1,"no_wait":true,"expires":10000000}`, nil); m.Reply != "" {
					h.replies = append(h.replies, m.Reply)
				}
			}
		case n < 95 && len(h.replies) > 0:
			_ = h.conn.Publish(oneOf(h, h.replies[max(len(h.replies)-8, 0):]...), []byte(oneOf(h, "+ACK", "+ACK", "-NAK", "+TERM")))
		case n < 99:
			h.api("STREAM.MSG.DELETE."+stream, map[string]any{"seq": 1 + h.IntN(30), "no_erase": h.IntN(2) == 0})
		default:
			h.api("STREAM.PURGE."+stream, map[string]any{"filter": subject, "keep": 1})
		}
	}
}

func (h *randomHistory) putConsumer(stream, name string) {
	h.api("CONSUMER.DURABLE.CREATE."+stream+"."+name, map[string]any{"stream_name": stream, "config": map[string]any{
		"durable_name": name, "ack_policy": "explicit", "ack_wait": time.Hour, "max_deliver": oneOf(h, -1, 1, 2),
		"max_ack_pending": oneOf(h, 3, 100), "filter_subject": stream + "." + oneOf(h, "*", "*", "a", "b"),
	}})
}

// observe asks for all streams, messages and consumers, until two rounds get the same state.
func (h *randomHistory) observe() []recordedRequest {
	for before := h.observeOnce(); ; {
		testbed.Sleep(h.t.Context(), testbed.RetryEvery)
		after := h.observeOnce()
		if slices.Equal(before, after) {
			return after
		}
		before = after
	}
}

func (h *randomHistory) observeOnce() (seen []recordedRequest) {
	ask := func(subject, request string) map[string]any {
		var response map[string]any
		if err := json.Unmarshal(h.request("$JS.API."+subject, request, nil).Data, &response); err != nil {
			h.t.Fatal(subject, err)
		}
		delete(response, "ts")
		delete(response, "cluster")
		text, _ := json.Marshal(response)
		seen = append(seen, recordedRequest{subject, request, string(text)})
		return response
	}
	ask("STREAM.NAMES", "")
	for _, stream := range h.streams {
		ask("STREAM.INFO."+stream, `{"deleted_details":true,"subjects_filter":">"}`)
		for seq := 1.0; ; {
			m, found := ask("STREAM.MSG.GET."+stream, fmt.Sprintf(`{"seq":%.0f,"next_by_subj":">"}`, seq))["message"].(map[string]any)
			if !found {
				break
			}
			seq = m["seq"].(float64) + 1
		}
		for _, consumer := range recordedConsumers {
			ask("CONSUMER.INFO."+stream+"."+consumer, "")
		}
	}
	return seen
}
