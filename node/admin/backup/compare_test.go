package backup

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"weir/node/admin/points"
)

func TestRestoreNamesWhatAStreamHasLostByGoingBack(t *testing.T) {
	for _, c := range []struct {
		name string
		// The stream continues from the point with the number from, and is compared with point 2.
		from              uint64
		noLineage, purged bool
		says              string
		differs           bool
	}{
		{name: "behind", from: 1, says: "2 messages with the sequences 3 to 4", differs: true},
		{name: "behind and emptied", from: 1, purged: true, says: "2 messages with the sequences 3 to 4", differs: true},
		{name: "behind, by timestamps", from: 1, noLineage: true, says: "sequence 4, and perhaps earlier", differs: true},
		{name: "complete", from: 2, says: "is there already"},
		{name: "complete and emptied", from: 2, purged: true, says: "is there already"},
		{name: "complete, by timestamps", from: 2, noLineage: true, says: "is there already"},
		{name: "nothing to go by", from: 1, noLineage: true, purged: true, says: "up to 4 cannot be compared"},
	} {
		t.Run(c.name, func(t *testing.T) {
			simulate(t, func(t *testing.T, s *site, _ *memoryStore, r *points.Repository) {
				s.create("S", `"subjects":["s"],"retention":"workqueue"`)
				for range 2 {
					s.publish("s", "old")
					s.publish("s", "old")
					check(s.backup(r, 0))
				}
				s.lose("S")
				s.restoreSkipping(r, c.from, 0) // as a rescue skips nothing
				for range 3 {
					s.publish("s", "new")
				}
				if c.purged {
					check(s.call("STREAM.PURGE.S", `{}`))
				}

				restore, present := s.restorer(r, 2, ""), must(streamInfo(s.ctx, s.client, "S"))
				restore.ReplaceLost = true
				saved := must(restore.open(s.ctx, must(restore.point(s.ctx)).Stream("S"), nil))
				saved.Created = int64(present.Created) // which is all that tells a restored stream from a rescued one
				if c.noLineage {
					saved.head.State.Lineage = ""
				}
				err := restore.compare(s.ctx, present, saved)
				if (err != nil) != c.differs || !strings.Contains(fmt.Sprint(&s.log, err), c.says) {
					t.Errorf("the error is %v, and the output should have %q", err, c.says)
				}
			})
		})
	}
}

func TestDamagedBackupReplacesNothing(t *testing.T) {
	simulate(t, func(t *testing.T, s *site, store *memoryStore, r *points.Repository) {
		s.create("S", `"subjects":["s"]`)
		s.publish("s", "x")
		check(s.backup(r, 0))
		delete(store.objects, store.named("segment")[0])

		restore, sent := s.restorer(r, 0, ""), s.nc.Stats().OutMsgs
		saved := must(restore.open(s.ctx, must(restore.point(s.ctx)).Stream("S"), nil))
		if err := restore.replace(s.ctx, saved, "S"); !errors.Is(err, points.ErrDamaged) || s.nc.Stats().OutMsgs != sent {
			t.Errorf("the error is %v after %d requests", err, s.nc.Stats().OutMsgs-sent)
		}
	})
}
