package adopt

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"path"
	"slices"

	"weir/disk/vfs"
	"weir/model/archive"
	"weir/model/archive/natsstore"
	"weir/model/archive/upload"
	"weir/model/jsapi"
	"weir/node/event"
	"weir/node/mqtt/natsmqtt"
)

// conversion fills partialDir.
type conversion struct {
	*Options
	source  *Source
	files   *meter
	streams map[natsstore.Location]*natsstore.Stream // those that are not restored yet
	record  record
	server  *server
}

func (c *conversion) log(level event.Level, format string, args ...any) {
	c.Log(event.LogLine{Level: level, Text: fmt.Sprintf(format, args...)})
}

func (c *conversion) run() (err error) {
	if err := c.survey(); err != nil {
		return err
	}
	for _, at := range c.source.Streams {
		if err := c.settlePositions(at); err != nil {
			return err
		}
	}

	c.files.weight = restoreWeight
	accounts := c.source.Accounts()
	if c.server, err = startServer(c.Options, partialDir, accounts); err != nil {
		return err
	}
	for _, account := range accounts {
		if err := c.convertAccount(account); err != nil {
			if _, refused := errors.AsType[*upload.Refusal](err); refused {
				err = c.withFurtherRefusals(err)
			}
			return errors.Join(err, c.server.node.Storage().Close())
		}
	}
	if err := c.server.stop(); err != nil {
		return err
	}

	if err := c.checkUnchanged(); err != nil {
		return err
	}
	return c.record.write(c.Disk, partialDir)
}

// prepare sets up the reading, and names the streams that cannot be opened at all.
func (c *conversion) prepare() error {
	files, err := fs.Sub(c.Root, c.source.Dir)
	if err != nil {
		return err
	}
	c.files = &meter{FS: files, report: c.Progress, weight: 1}
	c.streams = map[natsstore.Location]*natsstore.Stream{}
	c.record = record{Dir: c.source.Dir, Streams: map[string]*streamRecord{}}

	lost, err := natsstore.ListUnconfigured(files)
	for _, at := range lost {
		c.log(event.Warn, "Stream %s has no meta.inf, and is left out; %s", describe(at), doubtRemedy)
	}
	return err
}

const doubtRemedy = "if that is wrong, put back a good copy of its files and adopt anew"

// survey opens all streams. If it finds a reason to refuse them it looks for all others, so that one outage tells the operator everything.
func (c *conversion) survey() error {
	if err := c.prepare(); err != nil {
		return err
	}
	for _, at := range c.source.Streams {
		listing, size, err := hashListing(c.files.FS, at)
		if err != nil {
			return err
		}
		c.record.Streams[at.Dir()] = &streamRecord{Listing: listing}
		c.files.total += (1+restoreWeight)*size + streamWeight
	}

	var problems []error
	for _, at := range c.source.Streams {
		err := c.open(at)
		if c.files.err != nil {
			return c.files.err
		}
		if err != nil {
			problems = append(problems, fmt.Errorf("stream %s: %w", describe(at), err))
			continue
		}
		c.record.Streams[at.Dir()].Content = summarize(c.streams[at])
	}

	if err := errors.Join(append(problems, c.checkRoom())...); err != nil {
		return c.withFurtherRefusals(err)
	}
	return nil
}

func describe(at natsstore.Location) string { return "'" + at.Account + " > " + at.Stream + "'" }

func (c *conversion) open(at natsstore.Location) error {
	keys := &c.Node.Storage.Encryption
	s, err := natsstore.Open(c.files, at, keys.Key, keys.PreviousKey)
	switch {
	case errors.Is(err, natsstore.ErrKey):
		return fmt.Errorf("%w; set the key of nats-server as key or prev_key in the jetstream block", err)
	case err != nil:
		return c.withWayOut(at, err)
	case s.Config.Name != at.Stream:
		return c.withWayOut(at, fmt.Errorf("its configuration is that of %q", s.Config.Name))
	}

	c.streams[at] = s
	if s.Err() != nil && !c.Damaged {
		return fmt.Errorf("%w; put back a good copy, or take what can be read with --adopt_damaged", s.Err())
	}

	for _, damage := range s.Damage {
		c.log(event.Warn, "Stream %s is adopted without what cannot be read: %s", describe(at), damage.Error())
	}
	for _, doubt := range s.Doubts {
		c.log(event.Warn, "Stream %s: %s; %s", describe(at), doubt, doubtRemedy)
	}
	return nil
}

// withWayOut adds advice to an error that is due to one stream.
func (c *conversion) withWayOut(at natsstore.Location, err error) error {
	if errors.Is(err, vfs.ErrNoSpace) || errors.Is(err, vfs.ErrIO) || errors.Is(err, fs.ErrPermission) || c.files.err != nil {
		return err
	}
	return fmt.Errorf("%w; mend that with nats-server, or move %s elsewhere to go on without the stream", err, path.Join(c.source.Dir, at.Dir()))
}

// What a data directory takes beyond the sizes of its messages as clients see them.
const (
	bytesPerMessage  = 16
	bytesPerConsumer = 2 << 10
	bytesPerStream   = 32 << 10
	// volumesPerLog says that the log and the reserves take this part of node.Config.VolumeBytes.
	volumesPerLog = 16
)

func (c *conversion) checkRoom() error {
	needed := c.Node.VolumeBytes / volumesPerLog
	for _, at := range c.source.Streams {
		if s := c.streams[at]; s != nil {
			needed += int64(s.State.Bytes+s.State.Msgs*bytesPerMessage) + int64(len(s.Consumers))*bytesPerConsumer + bytesPerStream
		}
	}

	free, err := c.Disk.Free()
	if err != nil {
		return fmt.Errorf("look for free space: %w", err)
	}
	if free < needed {
		return fmt.Errorf("%w: the converted streams need about %d MiB beside the old files, and %d MiB are free; enlarge the volume, "+
			`or copy them to another with "weir import"`, vfs.ErrNoSpace, needed>>20+1, free>>20)
	}
	return nil
}

// streamsOf returns an account's streams that are still to restore, and those of MQTT.
func (c *conversion) streamsOf(account string) (configs []*jsapi.StreamConfig, mqtt map[string]natsmqtt.Stream) {
	mqtt = map[string]natsmqtt.Stream{}
	for _, at := range c.source.Streams {
		switch s := c.streams[at]; {
		case at.Account != account, s == nil:
		case natsmqtt.Owns(at.Stream):
			mqtt[at.Stream] = natsmqtt.Stream{Consumers: s.Consumers, Messages: messagesOf(s)}
		default:
			configs = append(configs, s.Config)
		}
	}
	return configs, mqtt
}

func (c *conversion) convertAccount(account string) error {
	if err := c.server.connect(account); err != nil {
		return fmt.Errorf("account %q: %w", account, err)
	}

	configs, mqtt := c.streamsOf(account)
	for _, name := range upload.Order(configs) {
		if err := c.convertStream(natsstore.Location{Account: account, Stream: name}); err != nil {
			return err
		}
	}

	if err := c.convertMQTT(account, mqtt); err != nil {
		return fmt.Errorf("the MQTT sessions of account %q: %w", account, err)
	}
	return nil
}

func (c *conversion) convertStream(at natsstore.Location) error {
	s := c.streams[at]
	c.files.done += streamWeight

	for _, origin := range s.Config.Origins() {
		if natsmqtt.Owns(origin.Name) {
			c.log(event.Warn, "Stream %s copies %s, which Weir does not have", describe(at), origin.Name)
		}
	}

	s.Config.Replicas = 1 // whatever a former cluster has left there
	state, err := c.server.restoreInPlaceOf(s.Created, s.Config, func(w io.Writer) error {
		_, err := io.Copy(w, s.Archive(c.Now))
		return err
	})
	if err != nil {
		return fmt.Errorf("stream %s: %w", describe(at), c.withWayOut(at, err))
	}

	delete(c.streams, at)

	// After a kill the files can hold messages that a limit had removed. The next start of nats-server removes them again.
	content := &c.record.Streams[at.Dir()].Content
	content.Messages = min(content.Messages, state.Msgs)
	c.log(event.Info, "Adopted stream %s: %d messages, %d consumers", describe(at), state.Msgs, state.Consumers)
	return nil
}

func (c *conversion) convertMQTT(account string, streams map[string]natsmqtt.Stream) error {
	if len(streams) == 0 {
		return nil
	}
	converted, err := natsmqtt.Convert(streams, c.Now)
	if err != nil {
		return err
	}
	if _, err := c.server.restore(converted.Config, nil, converted.WriteArchive); err != nil {
		return err
	}

	for _, note := range converted.Notes {
		c.log(event.Warn, "MQTT of account %q: %s", account, note)
	}
	c.log(event.Info, "Adopted MQTT of account %q: %d sessions, %d queued and %d retained messages",
		account, converted.Sessions, converted.Queued, converted.Retained)
	return nil
}

func messagesOf(s *natsstore.Stream) iter.Seq2[*archive.Message, error] {
	return func(yield func(*archive.Message, error) bool) {
		cursor := s.Messages()
		for {
			m, err := cursor.Next()
			if errors.Is(err, io.EOF) || !yield(m, err) || err != nil {
				return
			}
		}
	}
}

var errRunning = errors.New("its files have changed meanwhile, so nats-server is still running; stop it, and start Weir again")

// checkUnchanged looks for a running nats-server, which holds no lock.
func (c *conversion) checkUnchanged() error {
	streams, err := natsstore.List(c.files.FS)
	if err != nil {
		return err
	}
	if !slices.Equal(streams, c.source.Streams) {
		return errRunning
	}

	for _, at := range streams {
		listing, _, err := hashListing(c.files.FS, at)
		if err != nil {
			return err
		}
		if listing != c.record.Streams[at.Dir()].Listing {
			return errRunning
		}
	}
	return nil
}

// Progress is counted in bytes that the survey reads. These are the rough costs of restoring a byte, and of creating a stream.
const (
	restoreWeight = 15
	streamWeight  = 8 << 20
)

// meter reports the sizes of the files that are opened, each of which is read whole.
type meter struct {
	fs.FS
	report      func(done, total int64) error
	done, total int64
	weight      int64 // of a byte
	err         error // of report; no file is opened after it
}

// Open implements fs.FS.
func (m *meter) Open(name string) (fs.File, error) {
	if m.err == nil {
		m.err = m.report(min(m.done, m.total), m.total)
	}
	if m.err != nil {
		return nil, m.err
	}

	if info, err := m.Stat(name); err == nil && !info.IsDir() {
		m.done += m.weight * info.Size()
	}
	return m.FS.Open(name)
}

// Stat implements fs.StatFS, so that it does not count as reading.
func (m *meter) Stat(name string) (fs.FileInfo, error) { return fs.Stat(m.FS, name) }
