package msgstore

import (
	"iter"

	"weir/disk/record"
	"weir/model/seqset"
	"weir/spec/ident"
)

// Salvaged is what is intact of a block.
type Salvaged struct {
	// Messages are in ascending order, and include removed ones. They may alias the bytes of the file.
	Messages []Msg
	// Removed are those of them that were erased, or that the block's section lists as removed.
	Removed seqset.Set
	// Listed are the sequences that the section lists as live, whether or not they were found.
	Listed seqset.Set
	// Last is the last sequence of the block according to its section, or 0.
	Last uint64
}

// Salvage finds the messages with the right checksum and seal in the file of a block. It needs no footer. section is the block's section of
// a checkpoint, or nil; with it, no header is needed either.
func Salvage(file []byte, group ident.Group, id BlockID, section []byte) *Salvaged {
	found := new(Salvaged)
	state, stateErr := decodeBlockState(StateSection{ID: uint64(id), Data: section})
	header, headerErr := parseBlockHeader(file, group, id)

	// The secret in the header may be intact although the rest is not; a wrong one finds nothing.
	if len(file) >= blockHeaderBytes {
		if f := formOf(record.Secret(file[blockHeaderBytes-len(record.Secret{}):]), group, id); !f.old {
			found.collect(file, id, f)
		}
	}
	if len(found.Messages) == 0 && stateErr == nil {
		found.collect(file, id, formOf(state.secret, group, id))
	}
	if len(found.Messages) == 0 && headerErr == nil && header.old {
		found.collect(file, id, header)
	}

	if stateErr == nil {
		found.noteState(&state)
	}
	return found
}

// collect adds the messages that are intact under a form.
func (s *Salvaged) collect(file []byte, id BlockID, f *form) {
	for _, frame := range f.intactFrames(file, id) {
		s.addFrame(frame, f)
	}
}

// intactFrames yields the messages and runs of a block that have the right checksum and seal, with their offsets.
func (f *form) intactFrames(file []byte, id BlockID) iter.Seq2[int, []byte] {
	return func(yield func(int, []byte) bool) {
		for at := f.headerBytes(); at < len(file); {
			size, ok := f.frameSize(file[at:])
			// The seal is tested first, since most offsets of a search fail it and an error is costly.
			if ok && (f.old || f.sealed(file[at:], at)) && f.checkMessage(file[at:], id, at) == nil {
				if !yield(at, file[at:at+size]) {
					return
				}
				at += size
				continue
			}
			if f.old {
				return // without seals, a search could end inside a payload that imitates a message
			}
			at++
		}
	}
}

func (s *Salvaged) addFrame(frame []byte, f *form) {
	m := f.split(frame)
	if frame[flagsAt]&flagRun == 0 {
		if f.isBlank(frame) {
			s.Removed.Add(m.Seq)
		}
		s.add(m)
		return
	}

	for run, ok := decodeRun(m.Payload, m.Seq, payloadBytesMax); ok && run.next(); {
		s.add(run.message)
	}
}

func (s *Salvaged) add(m stored) {
	n := len(s.Messages)
	ascends := n == 0 || m.Seq > s.Messages[n-1].Seq
	if expanded, err := m.expand(); err == nil && ascends {
		s.Messages = append(s.Messages, expanded)
	}
}

func (s *Salvaged) noteState(state *BlockState) {
	s.Last = state.Last

	// The state of a sparse block counts messages, not sequences, so it can be used only if none is missing.
	t := table{first: state.First}
	if state.Sparse && !state.Packed {
		for _, m := range s.Messages {
			if state.First <= m.Seq && m.Seq <= state.Last {
				t.put(m.Seq, blockHeaderBytes)
			}
		}
		if t.count() != state.Count {
			return
		}
	}

	s.Listed = state.liveSet(&t)
	for _, m := range s.Messages {
		if m.Seq <= state.Last && !s.Listed.Contains(m.Seq) {
			s.Removed.Add(m.Seq)
		}
	}
}
