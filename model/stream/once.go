package stream

import (
	"slices"

	"weir/model/command"
	"weir/model/consumer"
	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/model/stream/internal/admit"
	"weir/model/stream/internal/once"
	"weir/model/subject"
)

// A write can name the deliveries from which it was computed, in the field header.Once. Package once remembers them. This file connects
// that table with publishes, atomic batches, purges and archives.
//
// The inputs are checked before anything else, because the repetition of a compare-and-set no longer meets its expectation, and its worker
// would read and write again for ever. They are recorded only when the write succeeds, so that a refused write can be tried again.

// The bounds of header.Once.
const (
	OnceReadersMax     = once.ReadersMax
	OnceWriteInputsMax = once.WriteInputsMax
	OnceLabelBytesMax  = once.LabelBytesMax
)

// OnceBounds returns how many inputs a stream remembers for one reader, and in all.
func OnceBounds(scale consumer.Scale) (perReader, perStream int) { return once.Bounds(scale) }

// OnceCapture holds the remembered inputs of a stream at one moment, for an archive.
type OnceCapture = once.Capture

// OnceRecord is the decoded record of a RestoreInputs command.
type OnceRecord = once.Record

// ReadOnceRecord decodes the record of a RestoreInputs command.
func ReadOnceRecord(record []byte) (_ OnceRecord, ok bool) { return once.ReadRecord(record) }

// OnceSubject returns what a stream remembers of the subject of a write.
func OnceSubject(to []byte) uint32 { return once.SubjectHash(to) }

// onceWrite is the current command's use of header.Once.
type onceWrite struct {
	table  *once.Table
	inputs once.Write
	// headers holds the headers of the current entry from which the field has been removed. Effects refer to it.
	headers []byte
}

// check decides about a single publish; see once.Table.Check.
func (o *onceWrite) check(to, hdr []byte) (original uint64, _ *jsapi.Error) {
	o.inputs.Reset()
	o.inputs.Add(to, hdr)
	return o.table.Check(&o.inputs)
}

// checkBatch is check for an atomic batch, whose inputs are those of all its messages.
func (o *onceWrite) checkBatch(members command.Members) (original uint64, _ *jsapi.Error) {
	o.inputs.Reset()
	for to, hdr, _, ok := members.Next(); ok; to, hdr, _, ok = members.Next() {
		if header.Has(hdr, header.Once) {
			o.inputs.Add(to, hdr)
		}
	}
	return o.table.Check(&o.inputs)
}

// record remembers the inputs of the last check, with the sequence in the PubAck of their write.
func (o *onceWrite) record(output uint64) { o.table.Record(&o.inputs, output) }

// strip removes the field from a message. Otherwise a worker that passes on the header of its input would name the input before that.
func (o *onceWrite) strip(p *admit.Message) {
	o.headers, p.Header = header.AppendDeleted(o.headers, p.Header, header.Once)
}

func anyNamesInputs(batch []admit.Message) bool {
	for i := range batch {
		if batch[i].Fields.Once {
			return true
		}
	}
	return false
}

// NeverStores reports whether a message names inputs for which the stream will acknowledge it as a duplicate or refuse it, together with
// its atomic batch. That holds until the stream applies a purge, so the message needs no room.
func (m *Machine) NeverStores(to, hdr []byte) bool {
	if !m.version.Has(rules.InputsActOnce) || !header.Has(hdr, header.Once) {
		return false
	}
	original, err := m.writer.once.check(to, hdr)
	return original != 0 || err != nil
}

// CaptureOnce returns the remembered inputs for an archive, or nil if there are none.
func (m *Machine) CaptureOnce() *OnceCapture { return m.once.Capture() }

// restoreInputs applies a RestoreInputs command, which follows the messages of its archive.
func (m *Machine) restoreInputs(c command.RestoreInputsArgs) {
	switch {
	case !m.entry.Rules.Has(rules.InputsActOnce):
		m.entry.Reject(jsapi.CodeOnceNeedsUpgrade.Err())
	case !m.config.Restoring():
		m.entry.Reject(jsapi.CodeBadRequest.Err())
	case !m.once.Restore(c.Record, m.index.Last()):
		m.entry.Reject(jsapi.CodeStreamRestore.With("the archive has a malformed record of the inputs of " + header.Once))
	default:
		m.entry.Result()
	}
}

// purgedWhole reports whether a purge that has just been applied was one of the whole stream. Whoever asks for that starts over, and
// expects a replay of the inputs to fill the stream again.
func (m *Machine) purgedWhole(c command.PurgeArgs) bool {
	if m.config.Sealed || m.config.DenyPurge || c.Below != 0 || c.Keep != 0 || m.index.Len() > 0 {
		return false
	}
	if c.Filter == "" || c.Filter == ">" {
		return true
	}
	spared := func(own string) bool { return !subject.Subset(own, c.Filter) }
	return len(m.config.Subjects) > 0 && !slices.ContainsFunc(m.config.Subjects, spared)
}
