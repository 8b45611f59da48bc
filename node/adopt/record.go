package adopt

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/fnv"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"weir/disk/vfs"
	"weir/model/archive/natsstore"
	"weir/model/header"
	"weir/model/jsapi"
	"weir/node/mqtt/natsmqtt"
)

// RecordFile, in DataDir, says what the old files held at the adoption. Without it they are ignored.
const RecordFile = "adopted.json"

// record is the content of RecordFile. It has no subject or payload, and no name that the old directory does not show.
type record struct {
	// Dir is Source.Dir.
	Dir string `json:"dir"`
	// Streams are by their directories.
	Streams map[string]*streamRecord `json:"streams"`
}

type streamRecord struct {
	Content summary `json:"content"`
	// Listing is that of the files when they were last read, and Changes is what that found.
	Listing uint64  `json:"listing"`
	Changes Changes `json:"changes,omitzero"`
}

// summary holds what clients can change of a stream. The files themselves differ after any start of nats-server.
type summary struct {
	Created  int64  `json:"created"`
	Config   uint64 `json:"config"`
	LastSeq  uint64 `json:"last_seq"`
	Messages uint64 `json:"messages"`
	// Consumers leaves out those that come and go by themselves.
	Consumers map[string]consumerSummary `json:"consumers,omitempty"`
}

type consumerSummary struct {
	Config     uint64 `json:"config"`
	Deliveries uint64 `json:"deliveries"`
	Pending    int    `json:"pending"`
}

func summarize(s *natsstore.Stream) summary {
	// The hashes are compared with those that earlier releases have recorded, which knew no spellings.
	config := s.Config.WithoutSpelling()
	config.Placement = s.Config.Placement
	config.Metadata = usersMetadata(config.Metadata)
	content := summary{
		Created: s.Created.Unix(), Config: hashJSON(&config), LastSeq: s.State.LastSeq, Messages: s.State.Msgs,
		Consumers: map[string]consumerSummary{},
	}

	for _, c := range s.Consumers {
		config := c.Config.WithoutSpelling()
		config.Metadata = usersMetadata(config.Metadata)
		if config.Durable != "" && !config.Sourcing && !config.Direct {
			content.Consumers[c.Name] = consumerSummary{Config: hashJSON(&config), Deliveries: c.Progress.Delivered.Consumer, Pending: len(c.Progress.Pending)}
		}
	}
	return content
}

func usersMetadata(all map[string]string) map[string]string {
	users := maps.Clone(all)
	maps.DeleteFunc(users, func(name, _ string) bool { return strings.HasPrefix(name, "_nats.") })
	return users
}

func hashJSON(v any) uint64 {
	h := fnv.New64a()
	h.Write(jsapi.AppendJSON(nil, v))
	return h.Sum64()
}

// hashListing returns a hash of the names, sizes and times of the files of a stream, and their total size.
func hashListing(files fs.FS, at natsstore.Location) (hash uint64, size int64, err error) {
	h := fnv.New64a()
	err = fs.WalkDir(files, at.Dir(), func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		info, err := entry.Info()
		if err == nil {
			fmt.Fprintln(h, name, info.Size(), info.ModTime().UnixNano())
			size += info.Size()
		}
		return err
	})
	return h.Sum64(), size, err
}

func (r *record) write(disk vfs.FS, dir string) error {
	return vfs.Replace(disk, path.Join(dir, RecordFile), func(f vfs.File) error {
		_, err := f.WriteAt(jsapi.AppendJSON(nil, r), 0)
		return err
	})
}

// Changes describe how the old files differ from what was adopted.
type Changes struct {
	// Writes are certainly the work of clients of nats-server.
	Writes []string `json:"writes,omitempty"`
	// Doubts may also be that of time, of an upgrade, or of an operator who clears the old files away.
	Doubts []string `json:"doubts,omitempty"`
}

func (c *Changes) add(certain bool, format string, args ...any) {
	if certain {
		c.Writes = append(c.Writes, fmt.Sprintf(format, args...))
	} else {
		c.Doubts = append(c.Doubts, fmt.Sprintf(format, args...))
	}
}

// Compare returns what has happened to the old files since the adoption. data reads the data directory, and disk, which may be nil, writes
// to it. Compare reads only streams whose files were touched, and notes the result on disk, so that the next call need not.
func Compare(root, data fs.FS, disk vfs.FS, keys ...string) (all Changes, _ error) {
	text, err := fs.ReadFile(data, RecordFile)
	if errors.Is(err, fs.ErrNotExist) {
		return all, nil
	}
	var r record
	if err == nil {
		err = json.Unmarshal(text, &r)
	}
	if err != nil {
		return all, fmt.Errorf("read %s: %w", RecordFile, err)
	}

	files, err := fs.Sub(root, r.Dir)
	if err != nil {
		return all, err
	}
	streams, err := natsstore.List(files)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return all, err
	}

	missing, learned := maps.Clone(r.Streams), false
	for _, at := range streams {
		delete(missing, at.Dir())
		known := r.Streams[at.Dir()]
		if known == nil {
			all.add(true, "stream %s is new", describe(at))
			continue
		}

		read, err := known.refresh(files, at, keys)
		if err != nil {
			all.add(false, "stream %s cannot be compared: %v", describe(at), err)
		}
		learned = learned || read
		all.Writes = append(all.Writes, known.Changes.Writes...)
		all.Doubts = append(all.Doubts, known.Changes.Doubts...)
	}
	if len(streams) > 0 { // or the operator has removed the old files
		for _, dir := range slices.Sorted(maps.Keys(missing)) {
			all.add(false, "%s is deleted", dir)
		}
	}

	if learned && disk != nil {
		err = r.write(disk, ".")
		return all, err
	}
	return all, nil
}

// refresh brings Changes up to date, and reports whether it had to read the stream.
func (r *streamRecord) refresh(files fs.FS, at natsstore.Location, keys []string) (read bool, _ error) {
	listing, _, err := hashListing(files, at)
	if err != nil || listing == r.Listing {
		return false, err
	}
	s, err := natsstore.Open(files, at, keys...)
	if err != nil {
		return false, err
	}
	published, err := publishedAfter(s, r.Content.LastSeq)
	if err != nil {
		return false, err
	}

	r.Listing, r.Changes = listing, r.Content.compare(s, at, published)
	return true, nil
}

func (was *summary) compare(s *natsstore.Stream, at natsstore.Location, published uint64) (changes Changes) {
	is, name := summarize(s), "stream "+describe(at)
	// A start of nats-server removes what has expired, and what a kill had brought back.
	shrinksAlone := s.Config.MaxAge > 0 || s.Config.AllowMsgTTL || s.Config.AllowMsgSchedules || s.Config.Retention != jsapi.LimitsRetention ||
		len(s.Config.Origins()) > 0 || len(s.Damage) > 0 || natsmqtt.Owns(at.Stream)

	switch {
	case is.Created != was.Created:
		changes.add(true, "%s was created again", name)
	case published > 0:
		changes.add(true, "%s has got %d messages after sequence %d", name, published, was.LastSeq)
	case is.Messages < was.Messages:
		changes.add(!shrinksAlone, "%s has %d messages fewer", name, was.Messages-is.Messages)
	case is.Config != was.Config:
		changes.add(false, "%s has another configuration", name)
	}

	for _, consumer := range slices.Sorted(maps.Keys(is.Consumers)) {
		before, existed := was.Consumers[consumer]
		switch now := is.Consumers[consumer]; {
		case !existed:
			changes.add(true, "consumer %q of %s is new", consumer, name)
		case now.Deliveries > before.Deliveries:
			changes.add(true, "consumer %q of %s has delivered messages", consumer, name)
		case now != before:
			changes.add(false, "consumer %q of %s has other pending messages or another configuration", consumer, name)
		}
	}
	for _, consumer := range slices.Sorted(maps.Keys(was.Consumers)) {
		if _, exists := is.Consumers[consumer]; !exists {
			changes.add(false, "consumer %q of %s is deleted", consumer, name)
		}
	}
	return changes
}

// publishedAfter counts the sequences after one, except what a server stores by itself: events, copies, markers, scheduled messages.
func publishedAfter(s *natsstore.Stream, seq uint64) (uint64, error) {
	if s.State.LastSeq <= seq || len(s.Config.Subjects) == 0 {
		return 0, nil
	}

	count := s.State.LastSeq - seq
	for m, err := range messagesOf(s) {
		if err != nil {
			return 0, err
		}
		has := func(field string) bool { return header.Get(m.Header, field) != nil }
		isEvent := bytes.HasPrefix(m.Subject, []byte("$JS.")) || bytes.HasPrefix(m.Subject, []byte("$SYS."))
		if m.Seq > seq && (isEvent || has(header.StreamSource) || has(header.MarkerReason) || has(header.Scheduler)) {
			count--
		}
	}
	return count, nil
}
