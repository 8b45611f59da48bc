package command

import (
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"pgregory.net/rapid"

	_ "weir/spec/testseed"
)

func drawCommand(t *rapid.T) Command {
	kinds := []Kind{Publish, PutConsumer, DeleteConsumer, Deliver, Sent, Ack, Nak, Progress, Term, Release, Reset, AckCopied, Tick, TickToFailure, Purge,
		DeleteMsg, Follow, FollowSource, Copy, PutStream, CreateStream, UpdateStream, DeleteStream, RegisterServer, RemoveServer, Converge, PlaceStream,
		FormCatalog, PublishBatch, PublishFast, EndRestore, RestoreConsumer, SeekConsumer, Redistribute, Forwarded, SetOutlets, Expedite,
		RestoreFinished, SkipSequences}
	text := rapid.SliceOfN(rapid.Byte(), 1, 400)
	number := rapid.Uint64()
	c := Command{Kind: rapid.SampledFrom(kinds).Draw(t, "kind")}
	delivery := func() {
		c.Consumer, c.StreamSeq = number.Draw(t, "consumer"), number.Draw(t, "stream seq")
		c.ConsumerSeq, c.Deliveries = number.Draw(t, "consumer seq"), number.Draw(t, "deliveries")
	}
	switch c.Kind {
	case Publish:
		c.Subject, c.Header, c.Payload = text.Draw(t, "subject"), text.Draw(t, "header"), text.Draw(t, "payload")
	case Forwarded:
		c.Payload = text.Draw(t, "runs")
	case Deliver:
		c.Consumer, c.Token = number.Draw(t, "consumer"), number.Draw(t, "token")
		c.Count, c.MaxBytes = number.Draw(t, "count"), number.Draw(t, "max bytes")
	case SetOutlets:
		c.Consumer, c.Token, c.Payload = number.Draw(t, "consumer"), number.Draw(t, "token"), text.Draw(t, "outlets")
	case Expedite:
		c.Consumer, c.StreamSeq = number.Draw(t, "consumer"), number.Draw(t, "stream seq")
	case Ack, Release:
		delivery()
	case Progress:
		delivery()
		c.Repeated = rapid.Bool().Draw(t, "repeated")
	case Nak:
		delivery()
		c.Delay = rapid.Int64().Draw(t, "delay")
		c.Repeated = rapid.Bool().Draw(t, "repeated")
	case Term:
		delivery()
		c.Reason = text.Draw(t, "reason")
		c.Repeated = rapid.Bool().Draw(t, "repeated")
	case Tick, TickToFailure:
		c.Count, c.Span, c.Due = number.Draw(t, "count"), number.Draw(t, "span"), int64(number.Draw(t, "due"))
	case Sent:
		c.Consumer, c.Token, c.Count = number.Draw(t, "consumer"), number.Draw(t, "token"), number.Draw(t, "count")
		c.StreamSeq, c.ConsumerSeq = number.Draw(t, "stream seq"), number.Draw(t, "consumer seq")
	case Reset, AckCopied:
		c.Consumer, c.StreamSeq = number.Draw(t, "consumer"), number.Draw(t, "seq")
	case Copy:
		c.Origin.Incarnation, c.Origin.After, c.Origin.Seq = number.Draw(t, "origin"), number.Draw(t, "from"), number.Draw(t, "seq")
		c.Origin.Time = rapid.Int64().Draw(t, "time")
		c.Subject, c.Header, c.Payload = text.Draw(t, "subject"), text.Draw(t, "header"), text.Draw(t, "payload")
	case PublishBatch:
		c.Atomic.ID, c.Atomic.Members = text.Draw(t, "id"), text.Draw(t, "members")
	case PublishFast:
		c.Subject, c.Header, c.Payload = text.Draw(t, "subject"), text.Draw(t, "header"), text.Draw(t, "payload")
		c.Fast = Fast{
			ID: text.Draw(t, "id"), Seq: rapid.Uint64Range(1, 5).Draw(t, "batch seq"), Flow: rapid.Uint16().Draw(t, "flow"),
			Op: FastOp(rapid.IntRange(0, int(FastPing)).Draw(t, "op")), GapOK: rapid.Bool().Draw(t, "gap"),
		}
		if c.Fast.Seq == 1 {
			c.Fast.IdleNanos = rapid.Int64().Draw(t, "idle")
		}
	case PutConsumer:
		args := rapid.Make[PutConsumerArgs]().Draw(t, "args")
		args.Keeps = args.Keeps || len(args.Kept) > 0
		c.Args = args
	case DeleteConsumer:
		c.Args = rapid.Make[DeleteConsumerArgs]().Draw(t, "args")
	case SeekConsumer:
		c.Args = rapid.Make[SeekConsumerArgs]().Draw(t, "args")
	case RestoreConsumer:
		c.Args = rapid.Make[RestoreConsumerArgs]().Draw(t, "args")
	case RestoreFinished:
		c.Args = RestoreFinishedArgs{Jobs: text.Draw(t, "jobs")}
	case SkipSequences:
		c.Args = rapid.Make[SkipSequencesArgs]().Draw(t, "args")
	case RestoreInputs:
		c.Args = rapid.Make[RestoreInputsArgs]().Draw(t, "args")
	case Purge:
		c.Args = rapid.Make[PurgeArgs]().Draw(t, "args")
	case DeleteMsg:
		c.Args = rapid.Make[DeleteMsgArgs]().Draw(t, "args")
	case PutStream:
		c.Args = rapid.Make[PutStreamArgs]().Draw(t, "args")
	case Follow:
		c.Args = rapid.Make[FollowArgs]().Draw(t, "args")
	case FollowSource:
		c.Args = rapid.Make[FollowSourceArgs]().Draw(t, "args")
	case PutLineage:
		c.Args = rapid.Make[PutLineageArgs]().Draw(t, "args")
	case ConfirmDeparture:
		c.Args = rapid.Make[ConfirmDepartureArgs]().Draw(t, "args")
	case CreateStream:
		c.Args = rapid.Make[CreateStreamArgs]().Draw(t, "args")
	case UpdateStream:
		c.Args = rapid.Make[UpdateStreamArgs]().Draw(t, "args")
	case PlaceStream:
		c.Args = rapid.Make[PlaceStreamArgs]().Draw(t, "args")
	case DeleteStream:
		c.Args = rapid.Make[DeleteStreamArgs]().Draw(t, "args")
	case RegisterServer:
		c.Args = rapid.Make[RegisterServerArgs]().Draw(t, "args")
	case RemoveServer:
		c.Args = rapid.Make[RemoveServerArgs]().Draw(t, "args")
	case Redistribute:
		c.Args = rapid.Make[RedistributeArgs]().Draw(t, "args")
	case Converge:
		c.Args = rapid.Make[ConvergeArgs]().Draw(t, "args")
	case EndRestore:
		c.Args = rapid.Make[EndRestoreArgs]().Draw(t, "args")
	}
	return c
}

func TestBatchReadsBackAsWritten(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		want := rapid.SliceOfN(rapid.Custom(drawCommand), 0, 8).Draw(t, "commands")
		batch := AppendHeader(nil, 1, 77)
		SetTime(batch, 42)
		for i := range want {
			batch = Append(batch, &want[i])
		}
		r, err := Read(batch)
		if err != nil || r.Time() != 42 || Token(batch) != 77 {
			t.Fatalf("header: time %d, token %d, error %v", r.Time(), Token(batch), err)
		}
		var got Command
		for i := range want {
			if !r.Next(&got) || r.Ordinal() != i {
				t.Fatalf("command %d is missing: %v", i, r.Err())
			}
			if diff := cmp.Diff(want[i], got, cmpopts.EquateEmpty()); diff != "" {
				t.Fatalf("command %d differs (-want +got):\n%s", i, diff)
			}
		}
		if r.Next(&got) || r.Err() != nil {
			t.Fatalf("the batch does not end after its last command: %v", r.Err())
		}
	})
}

func TestPublishDoesNotAllocate(t *testing.T) {
	batch := make([]byte, 0, 1024)
	var c Command
	got := testing.AllocsPerRun(100, func() {
		batch = AppendPublish(AppendHeader(batch[:0], 1, 2), []byte("a.b"), nil, []byte("payload"))
		r, _ := Read(batch)
		for r.Next(&c) {
		}
	})
	if got != 0 {
		t.Fatalf("encoding and reading a publish allocates %v times", got)
	}
}

func FuzzRead(f *testing.F) {
	f.Add(AppendPublish(AppendHeader(nil, 1, 2), []byte("a"), nil, []byte("x")))
	f.Add(Append(AppendHeader(nil, 1, 2), &Command{Kind: Nak, Delay: -1}))
	f.Fuzz(func(t *testing.T, data []byte) {
		r, err := Read(data)
		if err != nil {
			return
		}
		var c Command
		for r.Next(&c) {
			again := Append(nil, &c)
			var c2 Command
			r2, err := Read(append(AppendHeader(nil, 0, 0), again...))
			if err != nil || !r2.Next(&c2) {
				t.Fatalf("a command that was read cannot be written and read again: %v", err)
			}
			if diff := cmp.Diff(c, c2, cmp.Comparer(func(a, b []byte) bool { return string(a) == string(b) })); diff != "" {
				t.Fatalf("round trip differs: %s", diff)
			}
		}
	})
}

func TestWaitOfABatchIsNoPartOfItsCommands(t *testing.T) {
	batch := AppendPublish(AppendHeader(nil, 1, 77), []byte("a"), nil, []byte("x"))
	size := len(batch)
	for _, waited := range []int64{5, 1 << 40} { // a batch is proposed again if Raft has dropped it
		batch = SetWaited(batch, waited)
		var c Command
		r, err := Read(batch)
		if err != nil || r.Waited() != waited || Token(batch) != 77 || !r.Next(&c) || string(c.Payload) != "x" || r.Len() != 0 || len(batch) != size+8 {
			t.Errorf("the batch %x has waited %d, and is read as %+v: %v", batch, r.Waited(), c, err)
		}
	}

	for name, bad := range map[string][]byte{"cut off": batch[:HeaderSize+7], "negative": SetWaited(AppendHeader(nil, 1, 77), -1)} {
		if _, err := Read(bad); !errors.Is(err, ErrMalformed) {
			t.Errorf("a wait that is %s is read with the error %v", name, err)
		}
	}
}
