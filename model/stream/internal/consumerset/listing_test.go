package consumerset

import (
	"fmt"
	"testing"

	"weir/model/consumer"
	"weir/model/jsapi"
	"weir/model/stream/internal/index"
	"weir/model/stream/internal/section"
)

func TestPurgeDuringManyDownloadsIsBounded(t *testing.T) {
	const (
		scale     = consumer.Scale(6)
		downloads = 100
		chunk     = "$O.B.C.o"
	)
	for _, c := range []struct {
		name                            string
		chunks, size, survivors, copies int
	}{
		{name: "few chunks", chunks: 40, survivors: downloads, copies: 40},
		{name: "too many for all readers", chunks: 128, survivors: scale.Of(bulkLossesMax) / 128, copies: 128},
		{name: "too many for one reader", chunks: 129},
		{name: "too large", chunks: 5, size: 128 << 10},
	} {
		t.Run(c.name, func(t *testing.T) {
			config, dirty := &jsapi.StreamConfig{Name: "OBJ_B", Subjects: []string{"$O.B.>"}}, section.NewDirty()
			x := index.New(config, dirty)
			s := New(config.Name, x, &consumer.Batch{Scale: scale}, dirty)
			s.Configure(config)
			for range c.chunks {
				x.Add(x.Last()+1, []byte(chunk), index.Attrs{Time: 1, Size: index.SizeOf(0, c.size)})
			}

			l, memory, fallbacks := &s.Locals, &CopyMemory{Limit: StreamCopyBytesMax}, 0
			for i := range downloads {
				reader := &jsapi.ConsumerConfig{FilterSubject: chunk, DeliverPolicy: jsapi.DeliverAll, AckPolicy: jsapi.AckNone}
				l.BeginListing(l.Create(fmt.Sprint(i), reader, 1).ID(), memory, func(Fallback) { fallbacks++ })
			}

			gone := x.Below(x.Last() + 1)
			l.BeginEntry(1)
			l.RemovingAll(&gone, SubjectPurged)
			x.RemoveAll(&gone)
			s.RemovedAll(&gone, consumer.Purged)
			l.EndEntry()
			l.Audit()

			if len(l.listing) != c.survivors || fallbacks != downloads-c.survivors {
				t.Errorf("%d downloads go on and %d have fallen back, want %d to go on", len(l.listing), fallbacks, c.survivors)
			}
			if len(l.copies.added) != c.copies {
				t.Errorf("%d new copies are held, want %d", len(l.copies.added), c.copies)
			}
		})
	}
}
