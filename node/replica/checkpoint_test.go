package replica

import "testing"

func TestFailedRestoresWhatTakeHasCleared(t *testing.T) {
	w := directed(t)
	w.elect(1, 2)
	h := w.host(1)
	c := &h.replica.Checkpoints

	c.ForceFull(nil)
	unsaved := c.UnsavedBytes()
	c.Failed(c.Take())
	if !c.whole || !c.membersDirty || c.UnsavedBytes() != unsaved {
		t.Errorf("whole: %t, members dirty: %t, %d of %d bytes unsaved", c.whole, c.membersDirty, c.UnsavedBytes(), unsaved)
	}

	update := c.Take()
	h.replica.Swap(&Installation{Machine: h.machine.copy(), Mark: h.replica.Applied()})
	c.Failed(update)
	if c.Take().Whole {
		t.Error("the sections of a replaced machine count as the whole state of its successor")
	}
}
