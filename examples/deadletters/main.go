// Command deadletters works through a queue of numbers to square. One job is not a number: after three attempts the server moves it to
// the subject of dead letters, where the program finds it.
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"strconv"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

const (
	jobSubject  = "squares.jobs"
	deadSubject = "squares.dead"
)

func main() {
	url := flag.String("server", nats.DefaultURL, "the URL of a Weir server")
	flag.Parse()

	nc, err := nats.Connect(*url)
	if err != nil {
		log.Fatalf("connect: %v; start a server with `make run`, or name one with -server", err)
	}
	defer nc.Close()

	if err := run(context.Background(), nc, os.Stdout); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, nc *nats.Conn, out io.Writer) error {
	js, err := jetstream.New(nc)
	if err != nil {
		return err
	}

	// Dead letters stay in the stream of their jobs, which lets the server move a job in one step.
	queue, err := js.CreateOrUpdateStream(ctx, jetstream.StreamConfig{
		Name: "SQUARES", Subjects: []string{jobSubject, deadSubject}, Retention: jetstream.WorkQueuePolicy,
	})
	if err != nil {
		return fmt.Errorf("create the stream: %w", err)
	}
	worker, err := queue.CreateOrUpdateConsumer(ctx, jetstream.ConsumerConfig{
		Durable: "worker", FilterSubject: jobSubject, MaxDeliver: 3,
		Metadata: map[string]string{"weir.dead_letter_subject": deadSubject},
	})
	if err != nil {
		return fmt.Errorf("create the consumer: %w", err)
	}

	for _, job := range []string{"2", "three", "4"} {
		if _, err := js.Publish(ctx, jobSubject, []byte(job)); err != nil {
			return fmt.Errorf("publish the job %q: %w", job, err)
		}
	}
	if err := drain(ctx, worker, out); err != nil {
		return fmt.Errorf("work on the jobs: %w", err)
	}

	dead, err := queue.GetLastMsgForSubject(ctx, deadSubject)
	if err != nil {
		return fmt.Errorf("read the dead letter: %w", err)
	}
	fmt.Fprintf(out, "dead letter: %q, after %s deliveries\n", dead.Data, dead.Header.Get("Weir-Dead-Letter-Deliveries"))
	return nil
}

// drain works on jobs until none is left.
func drain(ctx context.Context, worker jetstream.Consumer, out io.Writer) error {
	for {
		batch, err := worker.FetchNoWait(1)
		if err != nil {
			return err
		}
		job, found := <-batch.Messages()
		if !found {
			return batch.Error()
		}
		if err := square(ctx, job, out); err != nil {
			return err
		}
	}
}

// square does one job, and tells the server whether it has succeeded.
func square(ctx context.Context, job jetstream.Msg, out io.Writer) error {
	n, err := strconv.Atoi(string(job.Data()))
	if err != nil {
		fmt.Fprintf(out, "%q is not a number\n", job.Data())
		return job.Nak()
	}

	fmt.Fprintf(out, "%d squared is %d\n", n, n*n)
	return job.DoubleAck(ctx)
}
