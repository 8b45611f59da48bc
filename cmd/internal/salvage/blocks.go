package salvage

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"weir/disk/msgstore"
	"weir/disk/vfs"
	"weir/model/seqset"
	"weir/node/event"
	"weir/node/storage"
	"weir/spec/ident"
)

// blocks finds the messages in the block files of a stream. It keeps their sequences, and reads the bytes a second time on demand.
type blocks struct {
	fs       vfs.FS
	group    ident.Group
	sections map[uint64][]byte // by block

	// found are the sequences of all messages that were accepted; removed, listed and last are as in msgstore.Salvaged.
	found, removed, listed seqset.Set
	last                   uint64
	// lastTime is the newest timestamp of any message.
	lastTime int64
	files    []*block
}

// block is a file and the messages that are taken from it.
type block struct {
	id          msgstore.BlockID
	seqs        seqset.Set
	first, last uint64
}

// scanBlocks reads every block of a group once, and takes the messages that accept agrees to.
func scanBlocks(fs vfs.FS, r *records, accept func(*msgstore.Msg) bool) (*blocks, error) {
	b := &blocks{fs: fs, group: r.log.ID, sections: map[uint64][]byte{}}
	for _, s := range event.IndexState(&r.newest) {
		b.sections[s.ID] = s.Data
	}
	ids, err := msgstore.NewFiles(fs, b.dir(), b.group).List()
	if err != nil {
		return nil, err
	}

	// A compaction may have left a message in two blocks, and a mirror that started over two messages under one sequence. The later counts.
	slices.Sort(ids)
	for _, id := range slices.Backward(ids) {
		content, err := b.read(id)
		if err != nil {
			return nil, err
		}
		b.add(id, content, accept)
	}
	slices.SortFunc(b.files, func(x, y *block) int { return cmp.Compare(x.first, y.first) })
	return b, nil
}

func (b *blocks) dir() string { return storage.GroupDir(b.group) + "/msgs" }

func (b *blocks) read(id msgstore.BlockID) (*msgstore.Salvaged, error) {
	data, err := vfs.ReadFile(b.fs, b.dir()+"/"+msgstore.FileName(id))
	if err != nil {
		return nil, err
	}
	return msgstore.Salvage(data, b.group, id, b.sections[uint64(id)]), nil
}

func (b *blocks) add(id msgstore.BlockID, content *msgstore.Salvaged, accept func(*msgstore.Msg) bool) {
	b.removed.Unite(&content.Removed)
	b.listed.Unite(&content.Listed)
	b.last = max(b.last, content.Last)

	file := &block{id: id}
	for i := range content.Messages {
		m := &content.Messages[i]
		b.last, b.lastTime = max(b.last, m.Seq), max(b.lastTime, m.Time)
		if accept(m) && b.found.Add(m.Seq) {
			file.seqs.Add(m.Seq)
			file.first, file.last = cmp.Or(file.first, m.Seq), m.Seq
		}
	}
	if file.seqs.Len() > 0 {
		b.files = append(b.files, file)
	}
}

// cursor returns a function that reads found messages in ascending order. It holds only the blocks that span the current sequence.
func (b *blocks) cursor() func(seq uint64) (msgstore.Msg, error) {
	ahead := b.files
	open := map[*block][]msgstore.Msg{}
	return func(seq uint64) (msgstore.Msg, error) {
		maps.DeleteFunc(open, func(file *block, _ []msgstore.Msg) bool { return file.last < seq })
		for ; len(ahead) > 0 && ahead[0].first <= seq; ahead = ahead[1:] {
			if ahead[0].last < seq {
				continue
			}
			content, err := b.read(ahead[0].id)
			if err != nil {
				return msgstore.Msg{}, err
			}
			open[ahead[0]] = content.Messages
		}

		for file, messages := range open {
			i, ok := slices.BinarySearchFunc(messages, seq, func(m msgstore.Msg, seq uint64) int { return cmp.Compare(m.Seq, seq) })
			if ok && file.seqs.Contains(seq) {
				return messages[i], nil
			}
		}
		return msgstore.Msg{}, fmt.Errorf("message %d was readable a moment ago: the disk is failing, so salvage a copy of it", seq)
	}
}
