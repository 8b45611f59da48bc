package backup

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"weir/model/archive"
	"weir/model/jsapi"
	"weir/node/admin/importer"
	"weir/node/admin/points"
)

// List prints the selected point and those before it: count of them, or all for 0. The totals are those of the selected streams.
func (s *Selection) List(ctx context.Context, count int) (result error) {
	numbers, err := s.numbers(ctx)
	if err != nil {
		return err
	}
	if count > 0 && len(numbers) > count {
		defer s.Out.say("%d earlier points are not shown; see --last and --at", len(numbers)-count)
		numbers = numbers[len(numbers)-count:]
	}

	const row = "%-7v %-24v %8v %12v %10v %10v"
	s.Out.say(row, "POINT", "TIME", "STREAMS", "MESSAGES", "SIZE", "WRITTEN")
	unseen := slices.Clone(s.Streams)
	for _, number := range numbers {
		p, err := s.Repository.Point(ctx, number)
		if errors.Is(err, points.ErrDamaged) {
			s.Out.say("%-7d DAMAGED", number)
			result = err
			continue
		}
		if err != nil {
			return err
		}

		unseen = slices.DeleteFunc(unseen, func(name string) bool { return p.Stream(name) != nil })
		streams := slices.DeleteFunc(p.Streams, func(stream points.Stream) bool { return !s.wants(stream.Name) })
		messages, bytes := totals(streams)
		if p.Origin.First == number {
			s.Out.say("        another origin from here on; the points above do not expire")
		}
		s.Out.say(row, number, timeOf(p), len(streams), messages, size(bytes), size(p.Written))
		for _, problem := range p.Problems {
			s.Out.say("        %s", problem)
		}
		if p.Apart != "" {
			s.Out.say("        not of one moment: %s", p.Apart)
		}
	}

	for _, name := range unseen {
		s.Out.say("none of these points has a stream %q", name)
	}
	return result
}

// Verify reads all that a restore would read.
func (s *Selection) Verify(ctx context.Context) error {
	p, err := s.point(ctx)
	if err != nil {
		return err
	}

	s.Partial = true // to name all damage
	return s.each(ctx, p, "NOT RESTORABLE", func(stream *stored) error {
		var count uint64
		err := s.Repository.Intact(ctx, stream.Stream, func(*archive.Message) error {
			count++
			s.Out.progress(stream.Name, count, stream.Messages)
			return nil
		}, stream.head.Skip)
		if err == nil && stream.incomplete {
			return fmt.Errorf("`weir restore --partial` gives its %d intact messages, and `weir backup --full` makes a whole point", count)
		}
		if err == nil {
			s.Out.say("%s: %d messages and %d consumers are intact", stream.Name, count, stream.Consumers)
		}
		return err
	})
}

// Export writes the streams as `nats backup account` does, each into a new directory below dir.
func (s *Selection) Export(ctx context.Context, dir string) error {
	p, err := s.point(ctx)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}

	return s.each(ctx, p, "NOT EXPORTED", func(stream *stored) error {
		into := filepath.Join(dir, stream.Name)
		if err := os.Mkdir(into, 0o700); err != nil {
			return err
		}
		if err := s.exportStream(ctx, stream, into); err != nil {
			return errors.Join(err, os.RemoveAll(into))
		}
		s.Out.say("%s: %d messages and %d consumers are in %s", stream.Name, stream.Messages, stream.Consumers, into)
		return nil
	})
}

func (s *Selection) exportStream(ctx context.Context, stream *stored, dir string) error {
	config, err := stream.members()
	if err != nil {
		return err
	}
	if stream.config.Storage == jsapi.MemoryStorage {
		s.Out.say("%s: becomes a file stream, as the nats tool restores no memory streams", stream.Name)
		config["storage"] = json.RawMessage(`"file"`)
	}

	file, err := os.OpenFile(filepath.Join(dir, importer.ArchiveFile), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	err = s.Repository.Archive(ctx, stream.Stream, stream.head, func(piece []byte, messages uint64) error {
		s.Out.progress(stream.Name, messages, stream.Messages)
		_, err := file.Write(piece)
		return err
	})
	if err := cmp.Or(err, file.Sync(), file.Close()); err != nil {
		return err
	}

	state := stream.head.State.StreamState
	state.SourceSeqs = nil
	info, err := json.MarshalIndent(map[string]any{"config": config, "state": state}, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, importer.InfoFile), info, 0o600)
}

// members returns the configuration in a form that keeps the members of later releases.
func (s *stored) members() (config map[string]json.RawMessage, err error) {
	if json.Unmarshal(s.Config, &config) != nil || config == nil {
		return nil, fmt.Errorf("its configuration is %w", points.ErrDamaged)
	}
	return config, nil
}
