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

// driveDelivery publishes at a steady rate to a waiting consumer, which acknowledges each message. On Weir's turn it then measures the floor.
func driveDelivery(t *trial) (sample, error) {
	consumer, err := t.consumer(0, 0)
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
	began, ticks := time.Now(), readProcessorTicks()
	published := make(chan error, 1)
	go func() { published <- publishSteadily(js, began, count) }()
	latencies := make([]time.Duration, 0, count)
	for len(latencies) < count {
		m, err := messages.Next(jetstream.NextMaxWait(ackMax))
		if err == nil {
			latencies = append(latencies, latencyOf(m.Data(), began))
			err = m.Ack()
		}
		if err != nil {
			return nil, errors.Join(fmt.Errorf("message %d: %w", len(latencies)+1, err), <-published)
		}
	}
	s := summarize(latencies, deliveryMedian, deliveryP99)
	if t.server == t.servers[weirColumn] { // a ratio to the steal time of another server would mean nothing
		s = append(s, stealFigures(deliverySteal, ticks, readProcessorTicks())...)
	}
	if err := <-published; err != nil || !t.measuresBare() {
		return s, err
	}

	ticks = readProcessorTicks()
	if latencies, err = floorLatencies(t.ctx, t.Floor, t.dir, count); err != nil {
		return nil, fmt.Errorf("measure the floor: %w", err)
	}
	return slices.Concat(s, summarize(latencies, floorMedian, floorP99), stealFigures(floorSteal, ticks, readProcessorTicks())), nil
}

// summarize returns the median and the 99th percentile of the latencies after the warm-up.
func summarize(latencies []time.Duration, medianRow, p99Row string) sample {
	latencies = latencies[len(latencies)/warmupParts:]
	slices.Sort(latencies)
	return sample{percentile(medianRow, latencies, 50), percentile(p99Row, latencies, 99)}
}

// publishSteadily is sendSteadily to the stream.
func publishSteadily(js jetstream.JetStream, began time.Time, count int) error {
	w := &window{js: js}
	err := sendSteadily(began, count, func(message []byte) error {
		w.payload = message
		return w.publish(subject)
	})
	if err != nil {
		return err
	}
	return w.drain()
}

// sendSteadily sends count messages, each of which begins with the time since began at which it left.
func sendSteadily(began time.Time, count int, send func(message []byte) error) error {
	for n := range count {
		time.Sleep(time.Until(began.Add(time.Duration(n) * deliveryEvery)))
		message := slices.Clone(payload)
		binary.BigEndian.PutUint64(message, uint64(time.Since(began)))
		if err := send(message); err != nil {
			return err
		}
	}
	return nil
}

// latencyOf returns how long ago sendSteadily sent a message.
func latencyOf(message []byte, began time.Time) time.Duration {
	return time.Since(began) - time.Duration(binary.BigEndian.Uint64(message))
}

// percentile takes sorted latencies.
func percentile(row string, latencies []time.Duration, percent int) figure {
	return figure{work: row, unit: "us", value: float64(latencies[len(latencies)*percent/100].Microseconds())}
}
