package backup

import (
	"testing"
	"time"

	"weir/node/admin/points"
)

func TestReplacementWaitsOnceForTheConfirmationOfALoss(t *testing.T) {
	simulate(t, func(t *testing.T, s *site, _ *memoryStore, r *points.Repository) {
		s.create("S", `"subjects":["s"]`)
		check(s.backup(r, 0))
		replace := func(restore *Restore) error {
			saved := must(restore.open(s.ctx, must(restore.point(s.ctx)).Stream("S"), nil))
			return restore.replace(s.ctx, saved, "S")
		}

		// No server confirms the loss of an intact stream.
		restore, began := s.restorer(r, 0, ""), time.Now()
		for range 3 {
			if replace(restore) == nil {
				t.Fatal("an intact stream is replaced")
			}
		}
		if waited := time.Since(began); waited < confirmationWait || waited >= 2*confirmationWait {
			t.Errorf("three refusals take %v", waited)
		}

		deleted := make(chan error, 1)
		time.AfterFunc(time.Second, func() { deleted <- s.call("STREAM.DELETE.S", `{}`) })
		if err := replace(s.restorer(r, 0, "")); err != nil {
			t.Error("a refusal that lasts one second ends the restore:", err)
		}
		check(<-deleted)
	})
}
