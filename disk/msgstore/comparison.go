package msgstore

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"weir/disk/record"
	"weir/model/seqset"
	"weir/spec/splitmix"
)

// Each replica cuts, compacts and packs its blocks in its own way, so the files of two say little about their messages. The receiver of a
// snapshot therefore names the live sequences of each of its blocks. The sender answers which of these it has removed, and adds a digest of
// the others, because a mirror or a log that went back can give a sequence to another message.
//
// Unless damage is suspected, the digest covers only the first and the last message that remain. A message carries the time of its log
// entry, so two histories that agree in it agree up to it. Reading more would make every restart cost as much as the stream is long. For the
// same reason a repair reads each block in full only once (findings.go).
//
// A question, in unsigned varints: 1 if every message is to be digested, else 0; then for each block its first sequence, its span, and its
// live set. An answer: the checksum of the question; then for some of the first blocks a verdict and, unless that is differs, the digest and
// the removed set. A block of which the sender has removed every message agrees, and has no message left.

// The verdicts on a block.
const (
	differs       = iota // it is of no use for the snapshot
	agrees               // it has all of the snapshot's sequences in its range
	agreesTainted        // likewise, but the sender cannot rule out that it has erased one of the others
)

// Bounds of one question and of its answer, since other streams wait for the same disk queue. Each covers at least one block.
const (
	questionBlocks = 64
	questionBytes  = 256 << 10
	comparedBytes  = 32 << 20 // read from the disk
)

// digestedTogether is how many messages are located at a time.
const digestedTogether = 1024

// ErrComparison means that a question or an answer does not decode.
var ErrComparison = errors.New("malformed comparison of message blocks")

// Comparison finds the blocks that have the same messages as another replica's snapshot. It changes no file. A block that cannot be read
// counts as different.
type Comparison struct {
	files *Files
	// whole says whether every message of the waiting and the asked blocks is digested.
	whole   bool
	waiting []BlockState
	// unverified are the blocks that follow the waiting ones, and are digested whole. A question has blocks of one kind only.
	unverified []BlockState
	bases      map[BlockID]basis // of the blocks whose results are kept as findings
	asked      []*block
	sum        uint32   // of the last question
	agreed     []*block // with the live messages of the snapshot; in any order
	removed    []BlockID
}

// NewComparison begins to compare durable blocks with those of a snapshot. They must stay until it is Done. verify makes sure that every
// message of theirs has been verified, by this comparison or by an earlier one.
func NewComparison(files *Files, blocks, snapshot []BlockState, verify bool) *Comparison {
	if !verify {
		return &Comparison{files: files, waiting: blocks}
	}

	snapshot = withMessages(slices.Clone(snapshot))
	slices.SortFunc(snapshot, func(a, b BlockState) int { return cmp.Compare(a.First, b.First) })
	c := &Comparison{files: files, bases: map[BlockID]basis{}}
	for _, s := range blocks {
		now := basisOf(&s, snapshot)
		switch unchanged := files.stillAgreed(now); {
		case files.findings[s.ID].damaged:
		case unchanged != nil:
			unchanged.tainted = unchanged.tainted || files.unerased(s.ID)
			c.agreed = append(c.agreed, unchanged)
		case files.Verified(&s):
			c.bases[s.ID] = now
			c.waiting = append(c.waiting, s)
		default:
			c.bases[s.ID] = now
			c.unverified = append(c.unverified, s)
		}
	}
	return c
}

// Done reports whether all blocks have been compared.
func (c *Comparison) Done() bool { return len(c.waiting)+len(c.unverified)+len(c.asked) == 0 }

// Agreed returns the blocks that have the snapshot's messages, as far as they have been compared.
func (c *Comparison) Agreed() []BlockID { return idsOf(c.agreed) }

// Removed returns the blocks of which the snapshot has removed every message, as far as they have been compared.
func (c *Comparison) Removed() []BlockID { return c.removed }

func idsOf(blocks []*block) (ids []BlockID) {
	for _, b := range blocks {
		ids = append(ids, b.ID)
	}
	return ids
}

// Question returns the next question for Original.Answer, or nil if none of the next blocks is intact.
func (c *Comparison) Question() []byte {
	if len(c.asked) == 0 {
		c.openNext()
	}
	if len(c.asked) == 0 {
		return nil
	}

	question := []byte{0}
	if c.whole {
		question[0] = 1
	}
	for i := 0; i < len(c.asked) && len(question) < questionBytes; i++ {
		b := c.asked[i]
		question = binary.AppendUvarint(question, b.First)
		question = binary.AppendUvarint(question, b.Last-b.First)
		question = b.live.AppendBinary(question)
	}
	c.sum = record.Checksum(0, question)
	return question
}

// openNext moves the intact ones among the next blocks to asked.
func (c *Comparison) openNext() {
	defer c.files.FreeReadBuffer()

	if len(c.waiting) == 0 {
		c.waiting, c.unverified = c.unverified, nil
		c.whole = true
	}
	for opened, read := 0, 0; len(c.waiting) > 0 && opened < questionBlocks && read < comparedBytes; opened++ {
		s := &c.waiting[0]
		c.waiting = c.waiting[1:]
		if b, err := c.files.loadBlock(s); err == nil && c.intact(b) {
			c.asked = append(c.asked, b)
		}
		if c.whole {
			read += s.plainSize()
		}
	}
}

// intact checks those parts of a block that no digest covers.
func (c *Comparison) intact(b *block) bool {
	f := c.files
	if f.promoted(b.ID) != nil {
		return false // the file may still go back to the log
	}
	if header, err := f.headerOf(b.ID); err != nil || header.secret != b.form.secret {
		return false
	}
	if b.Sealed {
		if _, err := f.readFooter(b.Outline, b.form); err != nil {
			return false
		}
	}
	// The scrub also stumbles over a bad sector among removed messages.
	return !c.whole || f.ReadRange(b.ID, 0, f.readBuffer(b.Size)) == nil
}

// TakeAnswer takes the answer to the last Question, and ignores one to another. The error is ErrComparison.
func (c *Comparison) TakeAnswer(answer []byte) error {
	r := numberReader{answer}
	if r.number() != uint64(c.sum) {
		return nil
	}

	for ; len(r.rest) > 0 && len(c.asked) > 0; c.asked = c.asked[1:] {
		verdict := r.number()
		if verdict == differs {
			continue
		}
		theirs := r.number()
		removed, ok := r.set()
		if !ok || verdict > agreesTainted {
			return ErrComparison
		}

		b := c.asked[0]
		before := b.live.Len()
		b.live.Subtract(&removed)
		b.unmeasured += int(before - b.live.Len())
		b.tainted = b.tainted || verdict == agreesTainted || c.files.unerased(b.ID)
		if b.live.Len() == 0 {
			c.removed = append(c.removed, b.ID)
		} else if c.hasDigest(b, theirs) {
			c.agreed = append(c.agreed, b)
			c.remember(b)
		}
	}
	return nil
}

// remember keeps the agreement of a verified block for the next comparison.
func (c *Comparison) remember(b *block) {
	basis, verifies := c.bases[b.ID]
	// The scrub or a reader may have met damage since the comparison began.
	justVerified := c.whole && !c.files.findings[b.ID].damaged
	if verifies && (justVerified || c.files.Verified(&basis.own)) {
		c.files.noteFinding(b.ID, finding{basis: basis, agreed: b})
	}
}

func (c *Comparison) hasDigest(b *block, theirs uint64) bool {
	var own digest
	err := own.add(c.files, b, digested(&b.live, c.whole))
	if c.whole && errors.Is(err, ErrCorrupt) {
		c.files.noteDamaged(b.ID)
	}
	return err == nil && own.sum == theirs
}

// set reads a set of sequences.
func (r *numberReader) set() (seqs seqset.Set, ok bool) {
	var err error
	r.rest, err = seqs.Decode(r.rest)
	return seqs, err == nil
}

// digested returns those of a block's remaining messages that its digest covers.
func digested(live *seqset.Set, whole bool) *seqset.Set {
	if whole || live.Len() == 0 {
		return live
	}

	first, _ := live.First()
	last, _ := live.Last()
	ends := new(seqset.Set)
	ends.Add(first)
	ends.Add(last)
	return ends
}

// digest sums up messages as they were published, however they are stored.
type digest struct {
	sum   uint64
	bytes int
}

// add reads those of seqs that lie in the range of a block. They must be live there.
func (d *digest) add(f *Files, b *block, seqs *seqset.Set) (err error) {
	visit := func(m Msg, readErr error) {
		if readErr != nil {
			err = readErr
		}
		d.sum = splitmix.Mix(splitmix.Mix(d.sum^m.Seq) ^ uint64(m.Time))
		for _, field := range [...][]byte{m.Subject, m.Header, m.Payload} {
			d.sum = splitmix.Mix(d.sum ^ uint64(len(field))<<32 ^ uint64(record.Checksum(0, field)))
		}
		d.bytes += messageBytes(&m)
	}

	var locs []Loc
	for seq := range b.among(seqs) {
		if locs = append(locs, b.locate(seq, b.largest)); len(locs) == digestedTogether {
			f.ReadEach(locs, visit)
			locs = locs[:0]
		}
	}
	f.ReadEach(locs, visit)
	return err
}

// among yields those of seqs that lie in the range of the block, ascending.
func (o *Outline) among(seqs *seqset.Set) func(yield func(uint64) bool) {
	return func(yield func(uint64) bool) {
		seq, ok := seqs.Next(o.First)
		for ok && seq <= o.Last && yield(seq) && seq < o.Last {
			seq, ok = seqs.Next(seq + 1)
		}
	}
}

// Original is the sender's side of a Comparison: the blocks of a checkpoint, which must be pinned.
type Original struct {
	files  *Files
	states []BlockState // ascending by sequence; each has live messages
	latest *block       // the one that was loaded last, since the next range tends to begin in it
	read   int          // bytes, for the current answer
}

// NewOriginal returns the blocks that the sections of a checkpoint describe.
func NewOriginal(files *Files, sections []StateSection) (*Original, error) {
	states, _, err := DecodeState(sections)
	return &Original{files: files, states: withMessages(states)}, err
}

func withMessages(states []BlockState) []BlockState {
	return slices.DeleteFunc(states, func(s BlockState) bool { return s.live() == 0 })
}

// Answer answers a Comparison.Question. What it cannot read differs: the damage is reported when the receiver fetches the block. The error
// is ErrComparison.
func (o *Original) Answer(question []byte) ([]byte, error) {
	answer := binary.AppendUvarint(nil, uint64(record.Checksum(0, question)))
	r := numberReader{question}
	whole := r.number() == 1

	o.read = 0
	for blocks := 0; len(r.rest) > 0 && blocks < questionBlocks && o.read < comparedBytes; blocks++ {
		first, span := r.number(), r.number()
		theirs, ok := r.set()
		if !ok || span >= sparseSpanEnd || first+span < first {
			return nil, ErrComparison
		}
		answer = o.appendVerdict(answer, first, first+span, &theirs, whole)
	}
	return answer, nil
}

// appendVerdict judges a block of the receiver that covers [first, last], and has the given live messages.
func (o *Original) appendVerdict(dst []byte, first, last uint64, theirs *seqset.Set, whole bool) []byte {
	// The stream may not have got that far, and its next message would then fall into a sealed block.
	if len(o.states) == 0 || last > o.states[len(o.states)-1].Last {
		return append(dst, differs)
	}
	blocks, err := o.covering(first, last)
	if err != nil {
		return append(dst, differs)
	}

	var live seqset.Set
	for _, b := range blocks {
		live.Unite(&b.live)
	}
	clip(&live, first, last)
	if live.Len() == 0 {
		return theirs.AppendBinary(append(dst, agreesTainted, 0))
	}
	removed := theirs.Clone()
	removed.Subtract(&live)
	if shared := theirs.Len() - removed.Len(); shared < live.Len() {
		return append(dst, differs)
	}

	var d digest
	unerased := uint64(0)
	for _, b := range blocks {
		err = errors.Join(err, d.add(o.files, b, digested(&live, whole)))
		unerased += o.countUnerased(b, &removed)
	}
	o.read += d.bytes

	switch {
	case err != nil:
		return append(dst, differs)
	case unerased < removed.Len():
		dst = append(dst, agreesTainted)
	default:
		dst = append(dst, agrees)
	}
	return removed.AppendBinary(binary.AppendUvarint(dst, d.sum))
}

// Verify reads the live messages of a block from the device, like Files.Scrub. A block without any is intact.
func (o *Original) Verify(id BlockID) error {
	at := slices.IndexFunc(o.states, func(s BlockState) bool { return s.ID == id })
	if at < 0 {
		return nil
	}
	b, err := o.files.loadBlock(&o.states[at])
	if err != nil {
		return fmt.Errorf("load block %d: %w", id, err)
	}
	return o.files.Scrub(&Scrub{Block: id, Size: b.Size, contents: b.catalog})
}

// covering loads the blocks that reach into [first, last].
func (o *Original) covering(first, last uint64) (blocks []*block, err error) {
	at, _ := slices.BinarySearchFunc(o.states, first, func(s BlockState, seq uint64) int { return cmp.Compare(s.Last, seq) })
	for ; at < len(o.states) && o.states[at].First <= last; at++ {
		if s := &o.states[at]; o.latest == nil || o.latest.ID != s.ID {
			if o.latest, err = o.files.loadBlock(s); err != nil {
				return nil, fmt.Errorf("load block %d: %w", s.ID, err)
			}
		}
		blocks = append(blocks, o.latest)
	}
	return blocks, nil
}

// countUnerased returns of how many removed messages a block proves that they were not erased: it still holds them, and has erased none.
// Nothing else remembers how a message was removed.
func (o *Original) countUnerased(b *block, removed *seqset.Set) (count uint64) {
	wanted := removed.CountRange(b.First, b.Last)
	if wanted == 0 || b.erased > 0 || b.tainted {
		return 0
	}

	cursor := &runCursor{runs: b.table}
	if b.cold() {
		var err error
		if cursor, err = o.files.cursorOf(b.Outline); err != nil {
			return 0
		}
	}
	holds := func(seq uint64) bool {
		if b.Packed {
			_, err := cursor.find(seq)
			return err == nil
		}
		_, found := cursor.runs.entryOf(seq)
		return found
	}

	o.read += int(min(uint64(b.PlainSize), wanted*runBytesMax))
	for seq := range b.among(removed) {
		if !holds(seq) {
			break
		}
		count++
	}
	return count
}

// clip removes the sequences outside [first, last].
func clip(seqs *seqset.Set, first, last uint64) {
	if first > 0 {
		seqs.RemoveRange(0, first-1)
	}
	if last < math.MaxUint64 {
		seqs.RemoveRange(last+1, math.MaxUint64)
	}
}

// loadBlock returns a block of a checkpoint as an index would have it.
func (f *Files) loadBlock(s *BlockState) (*block, error) {
	info, err := f.load(s)
	if err != nil {
		return nil, err
	}
	return info.block(), nil
}
