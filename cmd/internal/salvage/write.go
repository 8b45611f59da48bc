package salvage

import (
	"context"
	"fmt"
	"io"
	"time"

	"weir/model/archive"
	"weir/model/header"
	"weir/model/jsapi"
	"weir/node/admin/points"
)

const progressInterval = 5 * time.Second

// Output says where the report goes.
type Output struct {
	io.Writer
	// Ranges limits each list of sequences.
	Ranges int
}

// Write salvages streams of one account as the first point of a backup, and reports on each. It returns how many are not Complete.
func (d *Directory) Write(ctx context.Context, to *points.Repository, streams []*Found, out Output) (damaged int, _ error) {
	draft, err := to.Begin(ctx, time.Now())
	if err != nil {
		return 0, err
	}
	defer draft.Discard(ctx)
	if draft.Number > 1 {
		return 0, fmt.Errorf("%s holds a backup already, whose newest point this would hide; name an empty directory or prefix", to)
	}

	for _, f := range streams {
		s, err := d.Salvage(f)
		if err == nil {
			err = s.write(ctx, draft, out)
		}
		if err != nil {
			return 0, fmt.Errorf("stream %q (group %x): %w; --stream salvages others alone", f.Config.Name, f.Group, err)
		}

		s.Report(out, out.Ranges)
		draft.Account = f.Account
		if !s.Complete() {
			damaged++
			draft.Problems = append(draft.Problems, s.Config.Name+": salvaged from damaged files")
		}
	}
	return damaged, draft.Commit(ctx, time.Now())
}

func (s *Stream) write(ctx context.Context, draft *points.Draft, out io.Writer) error {
	if !s.Exact {
		if err := s.liftLimits(); err != nil {
			return err
		}
	}
	w := draft.AddStream(s.Config.Name, s.Config.AppendJSON(nil))
	defer w.Discard()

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

// liftLimits removes the limits that the saved messages exceed. Removed messages may have come back, and a restore would make room for them
// by dropping the oldest, which may be the only ones that were still wanted.
func (s *Stream) liftLimits() error {
	// Where only newer messages displace one, as in a bucket, the limit for each subject removes just what it had removed before.
	countsSubjects := s.Config.MaxMsgsPerSubject > 0 && s.Config.Retention != jsapi.LimitsRetention
	var bytes, mostOfSubject int64
	if countsSubjects || s.Config.MaxBytes > 0 {
		bySubject := map[string]int64{}
		err := s.Messages(func(m *archive.Message) error {
			bytes += int64(s.sizeOf(len(m.Subject), len(m.Header), len(m.Payload)))
			if countsSubjects {
				bySubject[string(m.Subject)]++
				mostOfSubject = max(mostOfSubject, bySubject[string(m.Subject)])
			}
			return nil
		})
		if err != nil {
			return err
		}
	}

	s.Config = s.Config.Clone()
	lift := func(name string, limit *int64, saved int64) {
		if *limit > 0 && saved > *limit {
			s.Notes = append(s.Notes, fmt.Sprintf("its %s of %d is lifted; set it again when the messages that came back are gone", name, *limit))
			*limit = -1
		}
	}
	lift("max_msgs", &s.Config.MaxMsgs, int64(s.State.Msgs))
	lift("max_bytes", &s.Config.MaxBytes, bytes)
	lift("max_msgs_per_subject", &s.Config.MaxMsgsPerSubject, mostOfSubject)
	s.Config.DiscardNewPerSubject = s.Config.DiscardNewPerSubject && s.Config.MaxMsgsPerSubject > 0
	return nil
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
