package runbook

import (
	"context"
	"fmt"
	"strings"

	"github.com/nats-io/nats.go"

	"weir/node/admin/backup"
	"weir/node/admin/blob"
	"weir/node/admin/connect"
	"weir/node/admin/importer"
	"weir/node/admin/points"
)

// Backup is a directory with the restore points of one account at one hub or site. Its methods run the code of `weir backup` and
// `weir restore` over a connection of that account. They may be called on any goroutine, and their errors include what the command printed.
type Backup string

// Save is `weir backup`. It returns the restore point that it has made, or nil. A run that fails for some streams returns both a restore
// point and an error.
func (b Backup) Save(ctx context.Context, nc *nats.Conn) (*points.Point, error) {
	before := b.newest(ctx)
	var printed strings.Builder
	s := backup.Schedule{Options: backup.Options{Server: clientOf(nc), Serial: true, Out: &backup.Output{Writer: &printed}}}
	s.Open = func(ctx context.Context) (*points.Repository, error) { return s.Create(ctx, blob.Dir(b), nil) }
	err := failure("weir backup", s.Run(ctx), &printed)

	after := b.newest(ctx)
	if after == nil || before != nil && before.Number == after.Number {
		return nil, err
	}
	return after, err
}

// newest returns the newest restore point, or nil if none can be read.
func (b Backup) newest(ctx context.Context) *points.Point {
	repository, err := points.Open(ctx, blob.Dir(b), nil)
	if err != nil {
		return nil
	}
	numbers, err := repository.Numbers(ctx)
	if err != nil || len(numbers) == 0 {
		return nil
	}
	p, err := repository.Point(ctx, numbers[len(numbers)-1])
	if err != nil {
		return nil
	}
	return p
}

// Restore is `weir restore` for some streams of a restore point, or for all if none is given. The number 0 selects the newest restore point.
// It returns what the command has printed.
func (b Backup) Restore(ctx context.Context, nc *nats.Conn, point uint64, streams ...string) (output string, _ error) {
	return b.restore(ctx, nc, point, "", streams)
}

// RestoreAs is Restore with --as.
func (b Backup) RestoreAs(ctx context.Context, nc *nats.Conn, point uint64, stream, as string) (output string, _ error) {
	return b.restore(ctx, nc, point, as, []string{stream})
}

func (b Backup) restore(ctx context.Context, nc *nats.Conn, point uint64, as string, streams []string) (output string, _ error) {
	var printed strings.Builder
	repository, err := points.Open(ctx, blob.Dir(b), nil)
	if err == nil {
		selection := backup.Selection{Repository: repository, Number: point, Streams: streams, Out: &backup.Output{Writer: &printed}}
		r := backup.Restore{Selection: selection, Server: clientOf(nc), As: as}
		err = r.Run(ctx)
	}
	return printed.String(), failure("weir restore", err, &printed)
}

func clientOf(nc *nats.Conn) importer.Client { return importer.NewClient(&connect.Conn{Conn: nc}) }

// failure adds the output of a command to its error, unless that is nil.
func failure(command string, err error, printed *strings.Builder) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w\n%s", command, err, printed)
}
