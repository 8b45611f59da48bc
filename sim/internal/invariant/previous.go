package invariant

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"weir/disk/checkpoint"
	"weir/model/command"
	"weir/model/consumer"
	"weir/node/event"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// This file describes what the previous release, 08de537e, can read. It uses that release's numbers and none of today's constants, so that
// a new kind or layout counts as too new without anybody saying so. Only a new field in an old kind needs a case here.
//
// Each function tooNew... returns what the previous release would not understand, or "" if there is nothing.

var (
	previousCommands = []command.Kind{
		1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 22, 23, 24, 25, 26, 27, 30, 32, 33, 34, 35, 36, 37, 38, 39, 47,
	}
	previousSections = []uint64{1, 2, 3, 4, 5, 6, 7, 10, 12, 13}
)

const (
	previousBatchLayout   = 1
	previousStreamLayout  = 5
	previousCatalogLayout = 3
	previousLastFrame     = 24
	previousBlockFlags    = 0x0f
)

// previousOpens reports whether it starts on a format file with this text. It takes the beginning of its own text, and zeros, for what an
// interrupted first start has left.
func previousOpens(format string) bool {
	return format == "weir data 5, encrypted\n" || strings.HasPrefix("weir data 5\n", strings.Trim(format, "\x00"))
}

func tooNewCommand(c *command.Command) string {
	if !slices.Contains(previousCommands, c.Kind) {
		return fmt.Sprintf("the command %q", c.Kind)
	}
	switch args := c.Args.(type) {
	case command.FollowArgs:
		if args.Continues {
			return "an origin that continues another"
		}
	case command.FollowSourceArgs:
		if args.Time != 0 {
			return "the time of a position in a source"
		}
	case command.PlaceStreamArgs:
		if bytes.Contains(args.Proposal, []byte(`"tags":`)) {
			return "the tags of a move"
		}
	case command.RestoreConsumerArgs:
		if progress, err := consumer.ParseProgress(args.Progress); err == nil && progress.HasDelays() {
			return "the delays of a restored consumer"
		}
	}
	return ""
}

// tooNewBatch also returns the kind of the first command that is too new.
func tooNewBatch(data []byte) (what string, kind command.Kind) {
	if len(data) == 0 {
		return "", 0
	}
	if data[0] != previousBatchLayout {
		return fmt.Sprintf("a batch of layout %d", data[0]), 0
	}
	batch, err := command.Read(data)
	var c command.Command
	for err == nil && batch.Next(&c) {
		if what := tooNewCommand(&c); what != "" {
			return what, c.Kind
		}
	}
	return "", 0
}

func tooNewSections(group ident.Group, sections []checkpoint.Section) string {
	for _, s := range sections {
		kind, layoutMax := s.ID>>56, byte(previousStreamLayout)
		switch {
		case len(s.Data) > 0 && s.ID > event.IndexSections && s.Data[0]&^previousBlockFlags != 0:
			return fmt.Sprintf("a message block with the flags %#x", s.Data[0])
		case len(s.Data) == 0 || s.ID >= event.MembersSection:
			continue
		case group == CatalogGroup:
			layoutMax = previousCatalogLayout
		case !slices.Contains(previousSections, kind):
			return fmt.Sprintf("a section of kind %d", kind)
		}
		if s.Data[0] > layoutMax {
			return fmt.Sprintf("section %#x in layout %d", s.ID, s.Data[0])
		}
	}
	return ""
}

// tooNewFrame does not look into the messages of Raft, whose entries and snapshots are checked when they are stored.
func tooNewFrame(f *peerwire.Frame) string {
	switch {
	case f.Kind > previousLastFrame:
		return fmt.Sprintf("a frame of kind %v", f.Kind)
	case f.Kind == peerwire.Propose:
		if c, err := command.Parse(f.Payload); err == nil {
			return tooNewCommand(&c)
		}
	}
	return ""
}
