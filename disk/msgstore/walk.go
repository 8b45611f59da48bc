package msgstore

import (
	"fmt"

	"weir/model/seqset"
)

// walk verifies the live messages in data, the header and the messages of a block, and hands the sound ones to visit in ascending order.
// The error gives the first damaged one and their number.
func (f *Files) walk(c *catalog, data []byte, visit func(*stored)) error {
	form, err := f.form(c.ID)
	if err != nil {
		return err
	}
	t := c.table
	if c.cold() {
		if t, err = f.tableOf(c.Outline, form); err != nil {
			return err
		}
	}
	return form.walk(c.Outline, t, &c.live, data, visit)
}

// walk is Files.walk with a given table.
func (f *form) walk(block *Outline, t table, live *seqset.Set, data []byte, visit func(*stored)) error {
	find := f.finder(block, t, data)
	damaged := 0
	var firstErr error
	live.Ranges(func(first, last uint64) bool {
		for n := range last - first + 1 {
			m, err := find(first + n)
			if err == nil {
				visit(m)
				continue
			}
			if damaged++; damaged == 1 {
				firstErr = err
			}
		}
		return true
	})
	if damaged > 1 {
		return fmt.Errorf("%d messages of block %d are damaged, the first: %w", damaged, block.ID, firstErr)
	}
	return firstErr
}

// finder returns a function that finds and verifies messages in the bytes of a block. Their sequences must ascend.
func (f *form) finder(block *Outline, t table, data []byte) func(seq uint64) (*stored, error) {
	from := func(loc Loc) ([]byte, error) { return data[min(int(loc.Offset), len(data)):], nil }
	if block.Packed {
		return (&runCursor{block: block, form: f, runs: t, read: from}).find
	}
	var m stored
	return func(seq uint64) (*stored, error) {
		i, ok := t.entryOf(seq)
		if !ok {
			return nil, errAbsent(seq, block.ID)
		}
		loc := Loc{Block: block.ID, Offset: t.places[i], Seq: seq}
		frame, _ := from(loc)
		if err := f.checkFrame(frame, loc); err != nil {
			return nil, err
		}
		m.compressed = f.splitInto(&m.Msg, frame)
		return &m, nil
	}
}
