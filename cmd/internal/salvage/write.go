package salvage

import (
	"context"
	"fmt"
	"io"
	"time"

	"weir/cmd/internal/points"
	"weir/model/archive"
	"weir/model/header"
	"weir/model/jsapi"
)

const progressInterval = 5 * time.Second

// Output says where the report goes.
type Output struct {
	io.Writer
	// Ranges limits each list of sequences.
	Ranges int
}

// Write salvages streams of one account as the first point of a backup, and reports on each.
func (d *Directory) Write(ctx context.Context, to *points.Repository, streams []*Found, out Output) error {
	draft, err := to.Begin(ctx, time.Now())
	if err != nil {
		return err
	}
	defer draft.Discard(ctx)
	if draft.Number > 1 {
		return fmt.Errorf("%s holds a backup already, whose newest point this would hide; name an empty directory or prefix", to)
	}

	for _, f := range streams {
		s, err := d.Salvage(f)
		if err == nil {
			err = s.write(ctx, draft, out)
		}
		if err != nil {
			return fmt.Errorf("stream %q (group %x): %w; --stream salvages others alone", f.Config.Name, f.Group, err)
		}

		s.Report(out, out.Ranges)
		draft.Account = f.Account
		if !s.Complete() {
			draft.Problems = append(draft.Problems, s.Config.Name+": salvaged from damaged files")
		}
	}
	return draft.Commit(ctx, time.Now(), 0)
}

func (s *Stream) write(ctx context.Context, draft *points.Draft, out io.Writer) error {
	w := draft.AddStream(s.Config.Name, s.Config.AppendJSON(nil))
	defer w.Discard(ctx)

	written, shown := 0, time.Now()
	s.State.Bytes = 0
	err := s.Messages(func(m *archive.Message) error {
		written++
		s.State.Bytes += s.sizeOf(len(m.Subject), len(m.Header), len(m.Payload))
		if !s.Exact {
			s.catchUp(m)
		}
		if time.Since(shown) >= progressInterval {
			fmt.Fprintf(out, "stream %q: %d of %d messages written\n", s.Config.Name, written, s.State.Msgs)
			shown = time.Now()
		}
		return w.Add(ctx, m)
	})
	if err != nil {
		return err
	}
	return w.Close(ctx, s.State, s.Consumers)
}

// catchUp corrects a state that may be older than a saved message.
func (s *Stream) catchUp(m *archive.Message) {
	if m.Seq == s.State.FirstSeq {
		s.State.FirstTime = jsapi.Time(m.Time)
	}
	s.State.LastTime = max(s.State.LastTime, jsapi.Time(m.Time))
	s.State.Time = max(s.State.Time, m.Time)

	name, seq, sourced := header.ParseSource(header.Get(m.Header, header.StreamSource))
	if sourced && seq > s.State.SourceSeqs[string(name)] {
		delete(s.State.SourceSeqs, string(name)) // a restore then takes the position from the headers
	}
}
