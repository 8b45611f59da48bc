//go:build unix

package bench

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

const (
	deliveryEvery = time.Second / 5000
	deliverySpans = 3 // so that the rare stalls of a server fall into the measurement
)

// driveDelivery publishes at a steady rate to a waiting consumer, which acknowledges each message.
func driveDelivery(t *trial) (sample, error) {
	consumer, err := t.consumer(0)
	if err != nil {
		return nil, err
	}
	js, err := t.jetStream()
	if err != nil {
		return nil, err
	}
	messages, err := consumer.Messages()
	if err != nil {
		return nil, err
	}
	defer messages.Stop()
	count := max(int(deliverySpans*t.Span/deliveryEvery), warmupParts)
	began := time.Now()
	published := make(chan error, 1)
	go func() { published <- publishSteadily(js, began, count) }()
	latencies := make([]time.Duration, 0, count)
	for len(latencies) < count {
		m, err := messages.Next(jetstream.NextMaxWait(ackMax))
		if err == nil {
			latencies = append(latencies, time.Since(began)-time.Duration(binary.BigEndian.Uint64(m.Data())))
			err = m.Ack()
		}
		if err != nil {
			return nil, errors.Join(fmt.Errorf("message %d: %w", len(latencies)+1, err), <-published)
		}
	}
	latencies = latencies[count/warmupParts:]
	slices.Sort(latencies)
	return sample{percentile(deliveryMedian, latencies, 50), percentile(deliveryP99, latencies, 99)}, <-published
}

// publishSteadily sends count messages, each of which begins with the time since began at which it left.
func publishSteadily(js jetstream.JetStream, began time.Time, count int) error {
	w := &window{js: js}
	for n := range count {
		time.Sleep(time.Until(began.Add(time.Duration(n) * deliveryEvery)))
		w.payload = make([]byte, payloadSize)
		binary.BigEndian.PutUint64(w.payload, uint64(time.Since(began)))
		if err := w.publish(subject); err != nil {
			return err
		}
	}
	return w.drain()
}

// percentile takes sorted latencies.
func percentile(row string, latencies []time.Duration, percent int) figure {
	return figure{work: row, unit: "us", value: float64(latencies[len(latencies)*percent/100].Microseconds())}
}
