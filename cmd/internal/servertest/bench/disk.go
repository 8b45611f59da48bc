//go:build unix

package bench

import (
	"fmt"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// Sizes of the works about disk use, in bytes for each of Options.Stored.
const (
	passingBytes    = 200
	limitBytes      = 128
	compressedBytes = 144
)

const (
	kilobyte   = 1000
	queueCount = 60
	restSpans  = 60 // a server has so many times Options.Span to give disk back
)

func megabytes(row string, bytes float64) figure {
	return figure{work: row, unit: "MB", value: bytes / 1e6}
}

// diskBytes returns the blocks that the data directory of the first server takes.
func (t *trial) diskBytes() (sum float64) {
	// A running server removes files, so those that cannot be looked at count as gone.
	_ = filepath.WalkDir(t.nodes[0].DataDir(), func(path string, _ fs.DirEntry, _ error) error {
		var stat syscall.Stat_t
		if syscall.Lstat(path, &stat) == nil {
			sum += float64(stat.Blocks) * 512
		}
		return nil
	})
	return sum
}

// diskAtRest measures the disk after the server has been idle for so many spans.
func (t *trial) diskAtRest(row string, spans int) figure {
	select {
	case <-time.After(time.Duration(spans) * t.Span):
	case <-t.ctx.Done():
	}
	return megabytes(row, t.diskBytes())
}

// publishBytes publishes messages of a kilobyte until they have so many bytes, and waits for all acknowledgements.
func publishBytes(js jetstream.JetStream, to string, bytes int) error {
	w := &window{js: js, payload: randomBytes(kilobyte)}
	for range bytes / kilobyte {
		if err := w.publish(to); err != nil {
			return err
		}
	}
	return w.drain()
}

func driveDisk(t *trial) (sample, error) {
	js, stream, err := t.streamAs(jetstream.StreamConfig{Name: streamName, Subjects: []string{"bench.>"}})
	if err != nil {
		return nil, err
	}
	if err := publishMany(js, 1); err != nil {
		return nil, err
	}
	one := t.diskAtRest(diskOne, 2)
	if err := publishBytes(js, subject, passingBytes*t.Stored); err != nil {
		return nil, err
	}
	if err := stream.Purge(t.ctx); err != nil {
		return nil, err
	}
	return sample{one, t.diskAtRest(diskPurged, restSpans)}, t.ctx.Err()
}

func driveDiskQueues(t *trial) (sample, error) {
	each := max(passingBytes*t.Stored/queueCount/kilobyte, 1)
	for i := range queueCount {
		name := "Q" + strconv.Itoa(i)
		js, stream, err := t.streamAs(jetstream.StreamConfig{Name: name, Retention: jetstream.WorkQueuePolicy})
		if err != nil {
			return nil, err
		}
		if err := publishBytes(js, name, each*kilobyte); err != nil {
			return nil, err
		}
		worker, err := stream.CreateConsumer(t.ctx, jetstream.ConsumerConfig{Durable: "worker", AckPolicy: jetstream.AckExplicitPolicy})
		if err != nil {
			return nil, err
		}
		if err := consumeAll(t.ctx, worker, each); err != nil {
			return nil, fmt.Errorf("queue %s: %w", name, err)
		}
	}
	return sample{t.diskAtRest(diskQueues, restSpans)}, t.ctx.Err()
}

func driveDiskLimited(t *trial) (sample, error) {
	limit := limitBytes * t.Stored
	js, _, err := t.streamAs(jetstream.StreamConfig{Name: streamName, Subjects: []string{"bench.>"}, MaxBytes: int64(limit)})
	if err != nil {
		return nil, err
	}
	const turnovers, looks = 4, 32 // for each turnover
	peak := 0.0
	for range turnovers * looks {
		if err := publishBytes(js, subject, limit/looks); err != nil {
			return nil, err
		}
		peak = max(peak, t.diskBytes())
	}
	return sample{megabytes(diskLimited, peak)}, nil
}

func driveDiskCompressed(t *trial) (sample, error) {
	js, _, err := t.streamAs(jetstream.StreamConfig{Name: streamName, Subjects: []string{"bench.>"}, Compression: jetstream.S2Compression})
	if err != nil {
		return nil, err
	}
	chooser := rand.New(rand.NewPCG(7, 8))
	w := &window{js: js}
	for sum := 0; sum < compressedBytes*t.Stored; sum += len(w.payload) {
		w.payload = logLine(chooser, w.sent)
		if err := w.publish(subject); err != nil {
			return nil, err
		}
	}
	if err := w.drain(); err != nil {
		return nil, err
	}
	return sample{t.diskAtRest(diskCompressed, restSpans)}, t.ctx.Err()
}

// logLine returns the nth line of the log of a web service, about 340 bytes of JSON.
func logLine(chooser *rand.Rand, n int) []byte {
	at := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC).Add(time.Duration(n) * 3 * time.Millisecond)
	paths := [...]string{"orders", "customers", "invoices", "products"}
	return fmt.Appendf(nil, `{"time":%q,"level":"info","service":"checkout","host":"web-%02d.eu-west.example.com",`+
		`"message":"request completed without errors","method":"GET","path":"/api/v2/%s/%d","status":200,"duration_ms":%d,`+
		`"user_agent":"Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko)","request_id":"%08x"}`,
		at.Format("2006-01-02T15:04:05.000Z"), chooser.IntN(12), paths[chooser.IntN(len(paths))], chooser.IntN(10_000), chooser.IntN(300), chooser.Uint32())
}
