package oracle_test

import (
	"bytes"
	"fmt"
	"io"
	"slices"

	"github.com/klauspost/compress/s2"

	"weir/model/archive"
)

// restartDamaged loads damaged copies of a checkpoint. If one is accepted and has the digest that replicas compare, the run continues
// with it, and so it has to behave like the oracle.
func (r *machineRun) restartDamaged() {
	r.flush()
	r.checkpoint()
	random := r.random()
	for range 4 {
		m := r.birth()
		if loadSections(m, damageSections(random, r.sections)) != nil || m.Digest() != r.machine.Digest() {
			continue
		}
		r.trace = append(r.trace, "restart from a damaged checkpoint")
		r.compare("identity", fmt.Sprint(m.Account(), m.Created(), m.Incarnation()), "A1 7")
		for _, s := range r.machine.Consumers() {
			r.compare("creation of "+s.Name(), fmt.Sprint(m.Consumer(s.ID()).Created()), fmt.Sprint(s.Created()))
		}
		m.MarkDirty(m.Sections(nil))
		r.machine = m
		r.compareState()
	}
}

// readArchive reads an archive that arrives in chunks, and returns its messages as text.
func readArchive(packed []byte, chunkBytes int) (messages []string, err error) {
	var reader archive.Reader
	for chunk := range slices.Chunk(packed, chunkBytes) {
		reader.Feed(chunk)
		for more := true; more; {
			batch, err := reader.Read()
			if err != nil {
				return nil, err
			}
			for _, m := range batch.Messages {
				messages = append(messages, fmt.Sprintf("%d %s %s %s", m.Seq, m.Subject, m.Header, m.Payload))
			}
			more = batch.More
		}
	}
	return messages, reader.Complete()
}

// compareDamagedArchive cuts the content of an archive into random frames and may damage them. The reader must return the oracle's
// messages if the S2 library still finds all of the content, and fail otherwise.
func (r *machineRun) compareDamagedArchive(plain []byte) {
	random, packed := r.random(), archive.AppendFrameStart(nil)
	for frame := range slices.Chunk(plain, pick(random, 7, 100, len(plain))) {
		packed = archive.AppendFrames(packed, frame)
	}
	if random.IntN(4) > 0 {
		packed = damage(random, packed)
	}
	found := make([]byte, len(plain))
	_, failed := io.ReadFull(s2.NewReader(bytes.NewReader(packed), s2.ReaderAllocBlock(1024)), found)
	got, err := readArchive(packed, pick(random, 3, 1000))
	r.compare(fmt.Sprintf("the archive is readable (%v, %v)", err, failed), fmt.Sprint(err == nil), fmt.Sprint(failed == nil && bytes.Equal(found, plain)))
	if err != nil {
		return
	}
	var want []string
	for _, m := range r.oracle.Messages {
		want = append(want, fmt.Sprintf("%d %s %s %s", m.Seq, m.Subject, m.Header, m.Payload))
	}
	r.compare("archived messages", fmt.Sprint(got), fmt.Sprint(want))
}
