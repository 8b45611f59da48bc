package oracle

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"weir/model/jsapi"
	"weir/model/rules"
)

// A write can name deliveries of other streams in the field Weir-Once. These are its inputs, and each has at most one effect on the stream.

const (
	onceField = "Weir-Once"

	labelBytes     = 64
	fieldsPerWrite = 1024
	readersKnown   = 65536
	// A stream remembers so many inputs of each reader, and readersInFull times as many in all.
	inputsPerReader, readersInFull = 1 << 20, 4
)

// readerName says whose inputs they are. account is "" unless they have come through an import.
type readerName struct{ account, stream, consumer, label string }

// place identifies a message among those of all streams that have had one name.
type place struct {
	time int64
	seq  uint64
}

// named is an input as one message of a write names it.
type named struct {
	reader readerName
	place
	subject string
}

// reader is what a stream remembers under one name.
type reader struct {
	name    readerName
	effects []inputEffect
	// forgotten is nil, or has the highest time and the highest sequence of the inputs that it has given up.
	forgotten *place
}

// inputEffect is a remembered input, with the sequence of its PubAck.
type inputEffect struct {
	named
	ack uint64
}

// takeInputs returns the inputs that the messages of a write name, and the messages without these fields.
func (s *Stream) takeInputs(drafts ...Draft) (inputs []named, rest []Draft, _ *jsapi.Error) {
	if !s.Version.Has(rules.InputsActOnce) {
		return nil, drafts, nil
	}

	for _, d := range drafts {
		var importer struct{ Acc string }
		_ = json.Unmarshal([]byte(parseFields(d.Header)["Nats-Request-Info"]), &importer) // The stream's own account sends no such field.

		for _, line := range strings.Split(d.Header, "\r\n")[1:] {
			value, found := strings.CutPrefix(line, onceField+":")
			if !found {
				continue
			}
			reply, label, _ := strings.Cut(strings.TrimLeft(value, " "), " ")
			ack, valid := jsapi.ParseAckReply(reply)
			if !valid || len(label) > labelBytes || strings.HasPrefix(label, "$JS.ACK.") || len(inputs) == fieldsPerWrite {
				return nil, nil, errInvalidInput()
			}
			inputs = append(inputs, named{readerName{importer.Acc, ack.Stream, ack.Consumer, label}, place{ack.TimeNanos, ack.StreamSeq}, d.Subject})
		}
		d.Header = withoutField(d.Header, onceField)
		rest = append(rest, d)
	}
	return inputs, rest, nil
}

// errInvalidInput gives no reason, because a server may word that as it likes.
func errInvalidInput() *jsapi.Error { return jsapi.CodeOnceInvalid.With("") }

// repeatedWrite returns the sequence of the PubAck that a write has got before, or 0 if none of its inputs has had an effect.
func (s *Stream) repeatedWrite(inputs []named) (ack uint64, _ *jsapi.Error) {
	var tooOld, elsewhere, anyNew bool
	newReaders := map[readerName]bool{}
	for _, in := range inputs {
		r := s.readerOf(in.reader)
		if r == nil {
			anyNew, newReaders[in.reader] = true, true
			continue
		}
		if effect := r.effectOf(in.place); effect != nil {
			ack, elsewhere = max(ack, effect.ack), elsewhere || !slices.Contains(inputs, effect.named)
			continue
		}
		anyNew, tooOld = true, tooOld || r.forgotten != nil && in.time <= r.forgotten.time && in.seq <= r.forgotten.seq
	}

	switch {
	case tooOld:
		return 0, jsapi.CodeOnceTooOld.Err()
	case elsewhere:
		return 0, jsapi.CodeOnceOtherSubject.Err()
	case ack != 0 && anyNew:
		return 0, jsapi.CodeOncePartlyDone.Err()
	case len(s.readers)+len(newReaders) > readersKnown:
		return 0, jsapi.CodeOnceTooManyReaders.Err()
	}
	return ack, nil
}

func (s *Stream) readerOf(name readerName) *reader {
	if i := slices.IndexFunc(s.readers, func(r *reader) bool { return r.name == name }); i >= 0 {
		return s.readers[i]
	}
	return nil
}

func (r *reader) effectOf(p place) *inputEffect {
	if i := slices.IndexFunc(r.effects, func(e inputEffect) bool { return e.place == p }); i >= 0 {
		return &r.effects[i]
	}
	return nil
}

// rememberInputs records the inputs of a write that gets a PubAck.
func (s *Stream) rememberInputs(inputs []named, ack uint64) {
	limit := cmp.Or(s.InputLimit, inputsPerReader)
	for i, in := range inputs {
		if slices.ContainsFunc(inputs[:i], func(earlier named) bool { return earlier.reader == in.reader && earlier.place == in.place }) {
			continue
		}
		if s.readerOf(in.reader) == nil {
			s.readers = append(s.readers, &reader{name: in.reader})
		}
		r := s.readerOf(in.reader)
		r.effects = append(r.effects, inputEffect{in, ack})

		total := 0
		for _, each := range s.readers {
			total += len(each.effects)
		}
		if len(r.effects) > limit {
			r.forgetOldest()
		} else if total > readersInFull*limit {
			slices.MaxFunc(s.readers, func(a, b *reader) int { return cmp.Compare(len(a.effects), len(b.effects)) }).forgetOldest()
		}
	}
}

func (r *reader) forgetOldest() {
	oldest := slices.MinFunc(r.effects, func(a, b inputEffect) int { return cmp.Or(cmp.Compare(a.time, b.time), cmp.Compare(a.seq, b.seq)) })
	r.effects = slices.DeleteFunc(r.effects, func(e inputEffect) bool { return e == oldest })

	before := cmp.Or(r.forgotten, &oldest.place)
	r.forgotten = &place{time: max(before.time, oldest.time), seq: max(before.seq, oldest.seq)}
}

// purgesAll reports whether a purge with a filter and no other bound, which has just been carried out, was one of the whole stream.
func (s *Stream) purgesAll(filter string) bool {
	if filter == "" || filter == ">" {
		return true
	}
	uncovered := func(subject string) bool {
		endsOpen := strings.HasSuffix(subject, ">")
		return !matches(subject, filter) || endsOpen && !strings.HasSuffix(filter, ">")
	}
	return len(s.Messages) == 0 && len(s.Config.Subjects) > 0 && !slices.ContainsFunc(s.Config.Subjects, uncovered)
}

// publishOnce is publish for a message that may name inputs.
func (s *Stream) publishOnce(now int64, d Draft, sent string, from input) (PubAck, *jsapi.Error) {
	inputs, rest, err := s.takeInputs(d)
	if err != nil {
		return PubAck{}, err
	}
	if original, err := s.repeatedWrite(inputs); original != 0 || err != nil {
		return PubAck{Seq: original, Duplicate: original != 0}, err
	}

	ack, err := s.publish(now, d.Subject, rest[0].Header, d.Payload, sent, from)
	if err == nil {
		s.rememberInputs(inputs, ack.Seq)
	}
	return ack, err
}
