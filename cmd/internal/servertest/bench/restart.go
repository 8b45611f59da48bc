//go:build unix

package bench

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"syscall"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"weir/node/host/sysinfo"
)

const (
	idleBeforeMemory = 500 * time.Millisecond
	largeFactor      = 10 // the large stream has so many times Options.Stored messages
)

// driveRestart stores many messages, kills the server, starts it, stops it in order and starts it again. It yields the
// times until the stream answers with all messages, and the memory per message that the last process holds beyond what
// it held when it was empty.
func driveRestart(t *trial) (sample, error) {
	time.Sleep(idleBeforeMemory)
	empty := sysinfo.ResidentBytes(t.nodes[0].Pid())
	if _, err := t.loaded(t.Stored); err != nil {
		return nil, err
	}
	killed, err := t.restart(syscall.SIGKILL, t.Stored)
	if err != nil {
		return nil, fmt.Errorf("after SIGKILL: %w", err)
	}
	stopped, err := t.restart(syscall.SIGTERM, t.Stored)
	if err != nil {
		return nil, fmt.Errorf("after SIGTERM: %w", err)
	}
	time.Sleep(idleBeforeMemory)
	resident := sysinfo.ResidentBytes(t.nodes[0].Pid())
	each := float64(max(resident-empty, 0)) / float64(t.Stored)
	return sample{
		{work: restartStopped, unit: "ms", value: stopped.Seconds() * 1e3},
		{work: restartKilled, unit: "ms", value: killed.Seconds() * 1e3},
		{work: memory, unit: "B", value: each},
		megabytes(restartMemory, float64(resident)),
	}, nil
}

// driveLargeStream stores many messages on subjects in random order, and starts the server again.
func driveLargeStream(t *trial) (sample, error) {
	js, err := t.loaded(0)
	if err != nil {
		return nil, err
	}
	subjects := make([]string, keys)
	for i := range subjects {
		subjects[i] = subject + "." + strconv.Itoa(i)
	}
	stored := largeFactor * t.Stored
	chooser := rand.New(rand.NewPCG(5, 6))
	w := &window{js: js}
	for n := 1; n <= stored; n++ {
		if err := w.publish(subjects[chooser.IntN(keys)]); err != nil {
			return nil, err
		}
		if n%t.Stored == 0 {
			fmt.Fprint(t.Progress, ".")
		}
	}
	if err := w.drain(); err != nil {
		return nil, err
	}
	peak := t.peakBytes()
	took, err := t.restart(syscall.SIGTERM, stored)
	if err != nil {
		return nil, err
	}
	time.Sleep(idleBeforeMemory)
	return sample{
		megabytes(largePeak, peak),
		{work: largeRestart, unit: "ms", value: took.Seconds() * 1e3},
		megabytes(largeResident, float64(sysinfo.ResidentBytes(t.nodes[0].Pid()))),
		megabytes(largeDisk, t.diskBytes()),
	}, nil
}

// driveReplay reads a stream from the disk: the restart has emptied the server's caches, though not those of the system.
func driveReplay(t *trial) (sample, error) {
	stored := max(t.Stored/4, 1)
	if _, err := t.loaded(stored); err != nil {
		return nil, err
	}
	if _, err := t.restart(syscall.SIGTERM, stored); err != nil {
		return nil, err
	}
	js, err := t.jetStream()
	if err != nil {
		return nil, err
	}
	return t.once(replay, func() (int, error) {
		consumer, err := js.OrderedConsumer(t.ctx, streamName, jetstream.OrderedConsumerConfig{})
		if err != nil {
			return 0, err
		}
		messages, err := consumer.Messages()
		if err != nil {
			return 0, err
		}
		defer messages.Stop()
		for n := 1; n <= stored; n++ {
			if _, err := messages.Next(jetstream.NextMaxWait(ackMax)); err != nil {
				return 0, fmt.Errorf("message %d: %w", n, err)
			}
		}
		return stored, nil
	})
}

// restart ends the server by a signal and returns how long the next process takes to have all messages.
func (t *trial) restart(signal syscall.Signal, stored int) (time.Duration, error) {
	n := t.nodes[0]
	for _, nc := range t.conns {
		nc.Close()
	}
	t.conns = nil
	if err := n.End(signal); err != nil {
		return 0, err
	}
	begin := time.Now()
	if err := n.Start(); err != nil {
		return 0, err
	}
	err := t.await(n, func(js jetstream.JetStream) error {
		stream, err := js.Stream(t.ctx, streamName)
		if err != nil {
			return err
		}
		if n := stream.CachedInfo().State.Msgs; n != uint64(stored) {
			return errors.Join(errLost, fmt.Errorf("%d of %d messages are there", n, stored))
		}
		return nil
	})
	return time.Since(begin), err
}

var errLost = errors.New("acknowledged messages are missing")
