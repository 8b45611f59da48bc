package storage

import (
	"weir/disk/msgstore"
	"weir/model/archive"
	"weir/node/event"
)

// hold keeps blocks until Unpin, whatever the checkpoints say. The engine bounds the holds. They do not count against event.PinsMax, because
// a backup of many streams would then keep followers from getting snapshots.
func (s *shard) hold(op *event.Op) (event.PinID, error) {
	g := s.files(op.Group)
	if g.half {
		return 0, event.ErrHalfInstalled
	}
	g.blocks.Hold(op.Save.Blocks)
	s.newestPin++
	s.pins[s.newestPin] = &pin{group: op.Group, files: g.blocks, blocks: op.Save.Blocks}
	return s.newestPin, nil
}

// pack writes a piece of an archive.
func (s *shard) pack(op *event.Op) ([]byte, error) {
	order := op.Pack
	plain := s.plain[:0]
	if order.State != nil {
		plain = order.State.Append(plain)
	}
	for i := range order.Consumers {
		plain = archive.AppendConsumer(plain, &order.Consumers[i], order.Now)
	}
	add := func(m msgstore.Msg) {
		plain = archive.AppendMessage(plain, &archive.Message{
			Seq: m.Seq, Time: m.Time, Subject: m.Subject, Header: m.Header, Payload: m.Payload,
		})
	}
	for _, m := range order.Messages {
		add(m)
	}
	if len(order.Locs) > 0 {
		p := s.pins[order.Pin]
		if p == nil || p.group != op.Group {
			return nil, event.ErrUnpinned
		}
		if err := p.files.ReadAll(order.Locs, add); err != nil {
			return nil, err
		}
	}
	if s.plain = plain; order.Last {
		plain, s.plain = archive.AppendEnd(plain), nil
	}
	var packed []byte
	if order.First {
		packed = archive.AppendFrameStart(nil)
	}
	return archive.Encoder(s.encodeS2).AppendFrames(packed, plain), nil
}
