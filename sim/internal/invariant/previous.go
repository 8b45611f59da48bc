package invariant

import (
	"fmt"
	"slices"
	"strings"

	"weir/disk/checkpoint"
	"weir/model/command"
	"weir/model/fields"
	"weir/model/mqtt"
	"weir/node/event"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// This file describes what the simulator's previous release can read. That is c3607ef7, the last release whose newest version is
// rules.Previous. The file uses that release's numbers and none of today's constants, so that a new kind or layout counts as too new without
// anybody saying so. Only a new field in an old kind needs a case here.
//
// Each function tooNew... returns what the previous release would not understand, or "" if there is nothing.

var (
	previousCommands = []command.Kind{
		1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 22, 23, 24, 25, 26, 27, 29, 30, 32, 33, 34, 35, 36, 37, 38, 39, 47,
		48, 49, 52, 56, 61, 62, 64, 65, 66, 67, 69, 72, 76, 79,
	}
	previousSections = []uint64{1, 2, 3, 4, 5, 6, 7, 10, 11, 12, 13, 14, 15, 16, 17}
)

const (
	previousVersion         = 17
	previousBatchLayout     = 1
	previousStreamLayout    = 9
	previousCatalogLayout   = 8
	previousLastAction      = 4
	previousLastFrame       = 30
	previousLastMQTTOp      = 24
	previousLastMQTTLink    = 16
	previousLastMQTTControl = 9
	previousWants           = 7

	// The section of a consumer continues with a byte of flags. Its highest bit is independent of the others.
	consumerSection, previousConsumerFlags = 6, 6
	consumerBeginFlag                      = 1 << 7

	// A stream has at most two sections of this kind, with the numbers 0 and 1.
	uploadsSection = 11

	// A head in one of these layouts continues with the version of the rules.
	streamHead, streamHeadLayout   = 1 << 56, 6
	catalogHead, catalogHeadLayout = 0, 4
)

// previousOpens reports whether it starts on a format file with this text. It takes the beginning of its own text, and zeros, for what an
// interrupted first start has left.
func previousOpens(format string) bool {
	known := []string{
		"weir data 5, encrypted\n", "weir data 6\n", "weir data 6, encrypted\n", "weir data 7\n", "weir data 7, encrypted\n",
		"weir data 8\n", "weir data 8, encrypted\n", "weir data 9\n", "weir data 9, encrypted\n",
		"weir data 10\n", "weir data 10, encrypted\n", "weir data 11\n", "weir data 11, encrypted\n",
		"weir data 12\n", "weir data 12, encrypted\n", "weir data 13\n", "weir data 13, encrypted\n",
		"weir data 14\n", "weir data 14, encrypted\n", "weir data 15\n", "weir data 15, encrypted\n",
		"weir data 16\n", "weir data 16, encrypted\n", "weir data 17\n", "weir data 17, encrypted\n",
	}
	return slices.Contains(known, format) || strings.HasPrefix("weir data 5\n", strings.Trim(format, "\x00"))
}

func tooNewCommand(c *command.Command) string {
	if !slices.Contains(previousCommands, c.Kind) {
		return fmt.Sprintf("the command %q", c.Kind)
	}
	if args, ok := c.Args.(command.MQTTControlArgs); ok && len(args.Control) > 0 && args.Control[0] > previousLastMQTTControl {
		return fmt.Sprintf("the MQTT control %d", args.Control[0])
	}
	if c.Kind == command.MQTT {
		return tooNewOperation(c.Payload)
	}
	if args, ok := c.Args.(command.PutConsumerArgs); ok && args.Action > previousLastAction {
		return fmt.Sprintf("the action %v for a consumer", args.Action)
	}
	if args, ok := c.Args.(command.RaiseVersionArgs); ok && args.To > previousVersion {
		return fmt.Sprintf("a raise to version %d", args.To)
	}
	return ""
}

func tooNewOperation(ops []byte) string {
	var op mqtt.Op
	for r := fields.NewReader(ops); r.Len() > 0; {
		op.Read(&r)
		if !r.Failed() && op.Kind > previousLastMQTTOp {
			return fmt.Sprintf("the MQTT operation %v", op.Kind)
		}
		if op.Arrival != (mqtt.Arrival{}) {
			return "an import that has come from a leaf queue"
		}
		if args := op.Leaf; args != nil && args.Login != nil && args.Login.Identity != (mqtt.LeafIdentity{}) {
			return "the login of a leaf queue with an identity"
		}
		later := func(i mqtt.LinkFilter) bool { return i.Want > previousWants }
		if args := op.Leaf; args != nil && (args.SlowStreams != "" || slices.ContainsFunc(args.Filters, later)) {
			return "filters for a stream that is far behind"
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
		case len(s.Data) == 0 || s.ID >= event.TermsSection:
			continue
		case group == CatalogGroup:
			layoutMax = previousCatalogLayout
		case !slices.Contains(previousSections, kind):
			return fmt.Sprintf("a section of kind %d", kind)
		case kind == uploadsSection && s.ID > uploadsSection<<56|1:
			return fmt.Sprintf("section %#x, where it knows only two of that kind", s.ID)
		}
		if s.Data[0] > layoutMax {
			return fmt.Sprintf("section %#x in layout %d", s.ID, s.Data[0])
		}
		if group != CatalogGroup && kind == consumerSection && s.Data[1]&^consumerBeginFlag > previousConsumerFlags {
			return fmt.Sprintf("a consumer with the flags %#x", s.Data[1])
		}
		if namesVersion(group, s) && s.Data[1] > previousVersion {
			return fmt.Sprintf("a state of version %d", s.Data[1])
		}
	}
	return ""
}

func namesVersion(group ident.Group, s checkpoint.Section) bool {
	if group == CatalogGroup {
		return s.ID == catalogHead && s.Data[0] == catalogHeadLayout
	}
	return s.ID == streamHead && s.Data[0] == streamHeadLayout
}

// tooNewFrame does not look into the messages of Raft, whose entries and snapshots are checked when they are stored.
func tooNewFrame(f *peerwire.Frame) string {
	switch {
	case f.Kind > previousLastFrame:
		return fmt.Sprintf("a frame of kind %v", f.Kind)
	case f.Kind == peerwire.MQTT && f.Hops > previousLastMQTTLink:
		return fmt.Sprintf("a message of kind %d between MQTT gateways", f.Hops)
	case f.Kind == peerwire.Propose:
		if c, err := command.Parse(f.Payload); err == nil {
			return tooNewCommand(&c)
		}
	}
	return ""
}
