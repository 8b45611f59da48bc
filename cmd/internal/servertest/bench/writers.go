//go:build unix

package bench

import (
	"errors"
	"fmt"
	"sync"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/model/header"
)

const (
	resultStream, resultSubject = "RESULTS", "results"
	writerBatch                 = 10
)

// writers are workers that store a result of each job in another stream, before they acknowledge the job. They share a consumer, so the
// results arrive out of order.
type writers struct {
	// guard returns the header field that keeps a repeated job from storing a second result.
	guard func(job jetstream.Msg) (name, value string, _ error)
}

func byOnce(job jetstream.Msg) (name, value string, _ error) { return header.Once, job.Reply(), nil }

func byID(job jetstream.Msg) (name, value string, _ error) {
	m, err := job.Metadata()
	if err != nil {
		return "", "", err
	}
	return header.MsgID, fmt.Sprintf("%s-%s-%d-%d", m.Stream, m.Consumer, m.Sequence.Stream, m.Timestamp.UnixNano()), nil
}

func (w writers) drive(t *trial) (sample, error) {
	each := writerBatch * t.fetchesPerWorker()
	jobs, err := t.jobs(clients*each, 0, 0)
	if err != nil {
		return nil, err
	}

	connections, consumers := make([]jetstream.JetStream, clients), make([]jetstream.Consumer, clients)
	for i := range connections {
		if connections[i], err = t.jetStream(); err != nil {
			return nil, err
		}
		if consumers[i], err = connections[i].Consumer(t.ctx, streamName, jobs.CachedInfo().Name); err != nil {
			return nil, err
		}
	}
	results, err := connections[0].CreateStream(t.ctx, jetstream.StreamConfig{Name: resultStream, Subjects: []string{resultSubject}, Replicas: t.Replicas})
	if err != nil {
		return nil, err
	}
	if err := t.awaitReplicas(connections[0], resultStream); err != nil {
		return nil, err
	}

	measured, err := t.once(t.work, func() (int, error) {
		errs := make([]error, clients)
		var wait sync.WaitGroup
		for i := range clients {
			wait.Go(func() { errs[i] = w.work(t, connections[i], consumers[i], each) })
		}
		wait.Wait()
		return clients * each, errors.Join(errs...)
	})
	if err != nil {
		return nil, err
	}

	info, err := results.Info(t.ctx)
	if err == nil && info.State.Msgs != uint64(clients*each) {
		err = fmt.Errorf("%d jobs have %d results", clients*each, info.State.Msgs)
	}
	return measured, err
}

// work does a number of jobs.
func (w writers) work(t *trial, js jetstream.JetStream, consumer jetstream.Consumer, count int) error {
	var jobs []jetstream.Msg
	var writes []jetstream.PubAckFuture
	for done := 0; done < count; {
		batch, err := consumer.Fetch(min(writerBatch, count-done), jetstream.FetchMaxWait(ackMax))
		if err != nil {
			return err
		}

		jobs, writes = jobs[:0], writes[:0]
		for job := range batch.Messages() {
			name, value, err := w.guard(job)
			if err != nil {
				return err
			}
			write, err := js.PublishMsgAsync(&nats.Msg{Subject: resultSubject, Header: nats.Header{name: {value}}, Data: job.Data()})
			if err != nil {
				return err
			}
			jobs, writes = append(jobs, job), append(writes, write)
		}
		if err := batch.Error(); err != nil || len(jobs) == 0 {
			return errors.Join(fmt.Errorf("after %d jobs a fetch ended empty", done), err)
		}

		for i, job := range jobs {
			select {
			case <-writes[i].Ok():
			case err := <-writes[i].Err():
				return err
			case <-t.ctx.Done():
				return t.ctx.Err()
			}
			done++
			if err := acknowledge(t.ctx, job, done == count); err != nil {
				return err
			}
		}
	}
	return nil
}
