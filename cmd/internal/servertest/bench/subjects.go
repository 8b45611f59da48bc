//go:build unix

package bench

import (
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// The stream of driveFilters has messages on so many subjects, one for each ten messages: "bench.GROUP.NUMBER", with as many numbers in
// each group.
const (
	perSubject  = 10
	perGroup    = 10 // subjects
	manyFilters = 100
	reads       = 50 // fetches of the rows about delivery
)

// milliseconds times something that is done once.
func milliseconds(name string, do func() error) (figure, error) {
	begin := time.Now()
	err := do()
	return figure{work: name, unit: "ms", value: max(time.Since(begin).Seconds()*1e3, 1e-3)}, err
}

// driveFilters makes consumers with various filters on a stream with many subjects, and compares how fast one delivers that selects few
// messages with one that selects all.
func driveFilters(t *trial) (sample, error) {
	js, stream, err := t.streamAs(jetstream.StreamConfig{Name: streamName, Subjects: []string{"bench.>"}})
	if err != nil {
		return nil, err
	}
	subjects := max(t.Stored/perSubject, 1)
	name := func(i int) string { return fmt.Sprintf("bench.%d.%d", i/perGroup, i%perGroup) }
	w := &window{js: js}
	for i := range t.Stored {
		if err := w.publish(name(i % subjects)); err != nil {
			return nil, err
		}
	}
	if err := w.drain(); err != nil {
		return nil, err
	}
	var many []string
	for i := range manyFilters {
		many = append(many, name(i*subjects/manyFilters))
	}
	rare := fmt.Sprintf("bench.%d.*", subjects/perGroup/2) // all numbers of one group: perSubject*perGroup messages
	var out sample
	consumers := map[string]jetstream.Consumer{}
	for _, made := range []struct {
		row     string
		filters []string
	}{
		{filterLiteral, []string{name(subjects / 2)}}, {filterWildcard, []string{rare}}, {filterMany, many}, {filterNone, nil},
	} {
		f, err := milliseconds(made.row, func() (err error) {
			config := jetstream.ConsumerConfig{AckPolicy: jetstream.AckNonePolicy, InactiveThreshold: sampleMax, FilterSubjects: made.filters}
			consumers[made.row], err = stream.CreateConsumer(t.ctx, config)
			return err
		})
		if err != nil {
			return nil, fmt.Errorf("%s: %w", made.row, err)
		}
		if made.filters != nil {
			out = append(out, f)
		}
	}
	all, few := []jetstream.Consumer{}, []jetstream.Consumer{}
	for i := range reads {
		config := jetstream.ConsumerConfig{AckPolicy: jetstream.AckNonePolicy, InactiveThreshold: sampleMax, FilterSubject: fmt.Sprintf("bench.%d.*", i)}
		consumer, err := stream.CreateConsumer(t.ctx, config)
		if err != nil {
			return nil, err
		}
		all, few = append(all, consumers[filterNone]), append(few, consumer)
	}
	for _, read := range []struct {
		row  string
		from []jetstream.Consumer
	}{{deliverAll, all}, {deliverRare, few}} {
		f, err := t.once(read.row, func() (int, error) { return takeFromEach(read.from, perSubject*perGroup) })
		if err != nil {
			return nil, fmt.Errorf("%s: %w", read.row, err)
		}
		out = append(out, f...)
	}
	return out, nil
}

// takeFromEach fetches so many messages at once of each consumer, one after the other.
func takeFromEach(consumers []jetstream.Consumer, count int) (total int, err error) {
	for _, consumer := range consumers {
		n, err := takeSome(consumer, count)
		if total += n; err != nil {
			return total, err
		}
	}
	return total, nil
}

// takeSome fetches so many messages at once.
func takeSome(consumer jetstream.Consumer, count int) (n int, err error) {
	batch, err := consumer.Fetch(count, jetstream.FetchMaxWait(ackMax))
	if err != nil {
		return 0, err
	}
	for range batch.Messages() {
		n++
	}
	if n != count {
		return n, fmt.Errorf("%d of %d messages came: %w", n, count, batch.Error())
	}
	return n, nil
}

// driveManyKeys watches a bucket with many keys, and purges half of them by their subjects.
func driveManyKeys(t *trial) (sample, error) {
	kv, js, err := t.bucket()
	if err != nil {
		return nil, err
	}
	w := &window{js: js}
	for i := range t.Stored {
		if err := w.publish(fmt.Sprintf("$KV.%s.%d.%d", bucket, i%2, i)); err != nil {
			return nil, err
		}
	}
	if err := w.drain(); err != nil {
		return nil, err
	}
	watch, err := milliseconds(watchFirst, func() error {
		watcher, err := kv.WatchAll(t.ctx)
		if err != nil {
			return err
		}
		defer func() { _ = watcher.Stop() }()
		select {
		case <-watcher.Updates():
			return nil
		case <-time.After(ackMax):
			return fmt.Errorf("no value within %v", ackMax)
		}
	})
	if err != nil {
		return nil, err
	}
	purge, err := milliseconds(purgeHalf, func() error {
		stream, err := js.Stream(t.ctx, "KV_"+bucket)
		if err != nil {
			return err
		}
		return stream.Purge(t.ctx, jetstream.WithPurgeSubject("$KV."+bucket+".1.>"))
	})
	return sample{watch, purge}, err
}
