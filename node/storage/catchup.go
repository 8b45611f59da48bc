package storage

import (
	"errors"
	"fmt"
	"iter"
	"slices"

	"weir/disk/checkpoint"
	"weir/disk/msgstore"
	"weir/disk/record"
	"weir/node/event"
)

// catchUp is the progress of a snapshot that is received by sequence. Its steps follow the sections, and each Stage does a part of one:
//
//  1. The sealed blocks of the replica's checkpoint are compared with the snapshot. That decides which of the sender's blocks are needed.
//  2. Those that an earlier attempt has staged are compared too, since they may come from another sender.
//  3. The others are fetched.
//  4. Fetched blocks that do not fit between the kept ones are copied.
//
// None of this touches the replica's files or has to outlast a crash: the next attempt compares again. For a snapshot that does not fit,
// see room.go.
type catchUp struct {
	sealed []msgstore.BlockState // the blocks of step 1
	own    *msgstore.Comparison
	merge  *msgstore.Merge // from the end of step 1
	staged *msgstore.Comparison
}

// compareOwn does a part of step 1.
func (st *staging) compareOwn(g *groupFiles, answer []byte) (event.Staged, error) {
	c := st.catchUp
	if c.own == nil {
		states, err := g.blocks.SealedBlocks(g.blockSection)
		if err != nil {
			return event.Staged{}, err
		}
		if g.half {
			states = nil // the checkpoint describes other files
		}
		for i := range states {
			st.local = append(st.local, states[i].ID)
		}
		g.blocks.Pin(st.local)
		c.sealed = states
		c.own = msgstore.NewComparison(g.blocks, states, st.states, st.verify)
	}
	if next, err := compare(c.own, answer); next.More || err != nil {
		return next, err
	}

	var err error
	if c.merge, err = msgstore.NewMerge(st.index, c.own); err != nil {
		return event.Staged{}, err
	}
	for i := range st.states {
		if !c.merge.Fetches(st.states[i].ID) {
			st.found[i] = stagedBlock{whole: true, local: true}
		}
	}

	compared := st.local
	st.local = c.merge.Kept()
	g.blocks.Pin(st.local)
	return event.Staged{More: true}, g.blocks.Unpin(compared)
}

// compareStaged does a part of step 2, once look has found the blocks. It is complete unless the result has More.
func (st *staging) compareStaged(answer []byte) (event.Staged, error) {
	c := st.catchUp
	if c.staged == nil {
		var states []msgstore.BlockState
		for i := range st.found {
			if found := &st.found[i]; found.whole && !found.local {
				found.whole = false
				states = append(states, st.states[i])
			}
		}
		c.staged = msgstore.NewComparison(st.blocks, states, st.states, st.verify)
	}
	if next, err := compare(c.staged, answer); next.More || err != nil {
		return next, err
	}

	for _, id := range c.staged.Agreed() {
		i, _ := st.find(uint64(id))
		st.found[i].whole = true
	}
	return event.Staged{}, nil
}

// compare hands a comparison the sender's answer, if there is one, and returns its next question.
func compare(c *msgstore.Comparison, answer []byte) (event.Staged, error) {
	if err := c.TakeAnswer(answer); err != nil || c.Done() {
		return event.Staged{}, err
	}
	return event.Staged{More: true, Question: c.Question()}, nil
}

// fit does a part of step 4.
func (st *staging) fit(g *groupFiles, secret record.Secret) (event.Staged, error) {
	if err := st.catchUp.merge.Fit(st.blocks, secret); err != nil {
		st.blocks = st.blocks.Reopen()
		return event.Staged{}, errors.Join(err, st.lookAgain(g))
	}
	return event.Staged{More: true}, nil
}

// installedSections is allSections with the index that the replica will have.
func (st *staging) installedSections() iter.Seq2[checkpoint.Section, error] {
	if st.catchUp == nil {
		return st.allSections()
	}
	return func(yield func(checkpoint.Section, error) bool) {
		for section, err := range st.allSections() {
			replaced := err == nil && section.ID >= event.IndexSections
			if !replaced && !yield(section, err) || err != nil {
				return
			}
		}
		for _, section := range st.catchUp.merge.Sections() {
			if !yield(checkpoint.Section{ID: event.IndexSections + section.ID, Data: section.Data}, nil) {
				return
			}
		}
	}
}

// answer compares blocks of a receiver with a pinned snapshot.
func (p *pin) answer(question []byte) ([]byte, error) {
	if err := p.loadOriginal(); err != nil {
		return nil, err
	}
	return p.original.Answer(question)
}

// verify reads the block at a position among those of a pinned snapshot from the device.
func (p *pin) verify(position uint64) error {
	if position >= uint64(len(p.blocks)) {
		return fmt.Errorf("the snapshot has only %d blocks: %w", len(p.blocks), event.ErrUnpinned)
	}
	if err := p.loadOriginal(); err != nil {
		return err
	}
	return p.original.Verify(p.blocks[position])
}

func (p *pin) loadOriginal() error {
	if p.original != nil {
		return nil
	}
	var index []msgstore.StateSection
	for i, _ := slices.BinarySearch(p.state.IDs, event.IndexSections); i < len(p.state.IDs); i++ {
		data, err := p.state.Read(i)
		if err != nil {
			return err
		}
		index = append(index, msgstore.StateSection{ID: p.state.IDs[i] - event.IndexSections, Data: data})
	}

	original, err := msgstore.NewOriginal(p.files, index)
	if err != nil {
		return errors.Join(checkpoint.ErrCorrupt, err)
	}
	p.original = original
	return nil
}
