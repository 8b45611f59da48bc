package once

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"weir/model/consumer"
	"weir/model/fields"
	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/stream/internal/section"
	"weir/spec/gate"
	_ "weir/spec/testseed"
)

// named is an input as a worker names it.
type named struct {
	label     string
	time, seq uint64
}

func (n named) value() string {
	return fmt.Sprintf("$JS.ACK.S.c.1.%d.7.%d.0 %s", n.seq, n.time, n.label)
}

func headerOf(values ...string) []byte {
	hdr := header.AppendStart(nil)
	for _, value := range values {
		hdr = header.AppendField(hdr, header.Once, value)
	}
	return header.AppendEnd(hdr)
}

// submit checks a write, and records it under the sequence output if it passes.
func submit(t *Table, to string, hdr []byte, output uint64) (original uint64, code jsapi.Code) {
	var w Write
	w.Add([]byte(to), hdr)
	original, err := t.Check(&w)
	if err != nil {
		return 0, err.ErrCode
	}
	if original == 0 {
		t.Record(&w, output)
	}
	return original, 0
}

// model is a Table that keeps every input for ever, and only marks those that it has forgotten.
type model struct {
	scale  consumer.Scale
	labels []string
	inputs []*effect
}

type effect struct {
	named
	to        string
	output    uint64
	forgotten bool
}

func (m *model) remembered(label string) (kept []*effect) {
	for _, e := range m.inputs {
		if e.label == label && !e.forgotten {
			kept = append(kept, e)
		}
	}
	slices.SortFunc(kept, func(a, b *effect) int { return cmp.Or(cmp.Compare(a.time, b.time), cmp.Compare(a.seq, b.seq)) })
	return kept
}

func (m *model) find(in named) *effect {
	kept := m.remembered(in.label)
	if at := slices.IndexFunc(kept, func(e *effect) bool { return e.named == in }); at >= 0 {
		return kept[at]
	}
	return nil
}

func (m *model) tooOld(in named) bool {
	byTime := func(e *effect) bool { return e.forgotten && e.label == in.label && e.time >= in.time }
	bySeq := func(e *effect) bool { return e.forgotten && e.label == in.label && e.seq >= in.seq }
	return m.find(in) == nil && slices.ContainsFunc(m.inputs, byTime) && slices.ContainsFunc(m.inputs, bySeq)
}

func (m *model) submit(to string, inputs []named, output uint64) (original uint64, code jsapi.Code) {
	if slices.ContainsFunc(inputs, m.tooOld) {
		return 0, jsapi.CodeOnceTooOld
	}
	done := 0
	for _, in := range inputs {
		if e := m.find(in); e != nil && e.to != to {
			return 0, jsapi.CodeOnceOtherSubject
		} else if e != nil {
			done, original = done+1, max(original, e.output)
		}
	}
	if done == len(inputs) {
		return original, 0
	} else if done > 0 {
		return 0, jsapi.CodeOncePartlyDone
	}

	for _, in := range inputs {
		if m.find(in) == nil {
			m.add(&effect{named: in, to: to, output: output})
		}
	}
	return 0, 0
}

func (m *model) add(e *effect) {
	m.inputs = append(m.inputs, e)
	if !slices.Contains(m.labels, e.label) {
		m.labels = append(m.labels, e.label)
	}
	perReader, perStream := Bounds(m.scale)
	total, largest := 0, []*effect(nil)
	for _, label := range m.labels {
		kept := m.remembered(label)
		if total += len(kept); len(kept) > len(largest) {
			largest = kept
		}
	}
	if len(largest) > perReader || total > perStream {
		largest[0].forgotten = true
	}
}

// disk keeps the sections of a table as incremental checkpoints do.
type disk map[uint64][]byte

func (d disk) save(t *Table) {
	for _, id := range t.dirty.Append(nil) {
		if data, exists := t.AppendSection(nil, section.Chunk(id)); exists {
			d[id] = data
		} else {
			delete(d, id)
		}
	}
	t.dirty.Reset()
}

func (d disk) load(scale consumer.Scale) (*Table, error) {
	t := new(New(section.NewDirty(), scale))
	for id, data := range d { // order-free: sections may arrive in any order
		in := fields.NewReader(data)
		if t.ReadSection(&in, section.Chunk(id)); !in.Done() {
			return nil, section.ErrMalformed
		}
	}
	return t, t.FinishLoad()
}

// restored returns a table that has got each record of an archive twice.
func restored(archive []byte, scale consumer.Scale, last uint64) (_ *Table, ok bool) {
	t := new(New(section.NewDirty(), scale))
	for range 2 {
		for records := fields.NewReader(archive); records.Len() > 0; {
			if !t.Restore(records.Bytes(), last) {
				return t, false
			}
		}
	}
	return t, true
}

func TestTableAgreesWithItsModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		const scale = 14 // 4 inputs of a reader, and 16 of the stream
		table, want, saved := new(New(section.NewDirty(), scale)), &model{scale: scale}, disk{}
		random := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 0))
		labels, stride := rapid.IntRange(1, 20).Draw(t, "labels"), rapid.SampledFrom([]uint64{1, 100, 1 << 55}).Draw(t, "stride")
		var capture *Capture
		var captured uint64

		for output := uint64(1); output <= 120; output++ {
			var inputs []named
			var values []string
			for range 1 + random.IntN(4)/3 {
				n := output/8 + random.Uint64N(4)
				in := named{label: fmt.Sprint(random.IntN(labels)), time: n * stride, seq: n % 13 * stride}
				inputs, values = append(inputs, in), append(values, in.value())
			}
			to := []string{"a", "b"}[random.IntN(8)/7]
			original, code := submit(table, to, headerOf(values...), output)
			if wantOriginal, wantCode := want.submit(to, inputs, output); original != wantOriginal || code != wantCode {
				t.Fatalf("write %d of %v: %d and error %d, want %d and %d", output, inputs, original, code, wantOriginal, wantCode)
			}

			switch random.IntN(30) {
			case 0, 1, 2:
				saved.save(table)
				loaded, err := saved.load(scale)
				if err != nil || loaded.Digest(0) != table.Digest(0) || len(saved) != len(table.Sections(nil)) {
					t.Fatalf("the checkpoint differs from the table: %v", err)
				}
				table = loaded
			case 3, 4:
				capture, captured = table.Capture(), table.Digest(0)
			case 5:
				if random.IntN(4) == 0 {
					table.Clear()
					want = &model{scale: scale}
				}
			}
		}

		if capture != nil {
			archive := capture.Archive()
			if back, ok := restored(archive, scale, 120); !ok || back.Digest(0) != captured || len(archive) > capture.Bytes {
				t.Fatal("the archive differs from the table at the time of its capture")
			}
		}
	})
}

func TestMalformedValuesAreRefused(t *testing.T) {
	const ack = "$JS.ACK.S.c.1.2.3.4.0"
	for _, c := range []struct {
		values []string
		valid  bool
	}{
		{values: []string{ack + " " + strings.Repeat("x", LabelBytesMax)}, valid: true},
		{values: []string{ack + " " + strings.Repeat("x", LabelBytesMax+1)}},
		{values: slices.Repeat([]string{ack}, WriteInputsMax), valid: true},
		{values: slices.Repeat([]string{ack}, WriteInputsMax+1)},
		{values: []string{"$JS.ACK.S." + strings.Repeat("c", nameBytesMax) + ".1.2.3.4.0"}, valid: true},
		{values: []string{"$JS.ACK.S." + strings.Repeat("c", nameBytesMax+1) + ".1.2.3.4.0"}},
		{values: []string{"$JS.ACK.*.c.1.2.3.4.0"}},
		{values: []string{"_INBOX.x"}},
		{values: []string{ack + " " + ack}},
		{values: []string{"", ack}},
		{values: []string{ack, "$JS.ACK.S.c.1.2.3.4"}},
	} {
		table := New(section.NewDirty(), 0)
		if _, code := submit(&table, "a", headerOf(c.values...), 1); (code == 0) != c.valid || !c.valid && code != jsapi.CodeOnceInvalid {
			t.Errorf("%.80q and %d more: error %d", c.values[0], len(c.values)-1, code)
		}
	}
}

func TestWhatMakesAnotherInput(t *testing.T) {
	imported := func(info string) []byte {
		return header.Append(headerOf("$JS.ACK.S.c.1.2.3.4.0"), header.RequestInfo, info)
	}
	table := New(section.NewDirty(), 0)
	for i, c := range []struct {
		to       string
		hdr      []byte
		original uint64
	}{
		{to: "$KV.B.k", hdr: headerOf("$JS.ACK.S.c.1.2.3.4.0")},
		{to: "$KV.B.k", hdr: headerOf("$JS.ACK.S.c.9.2.9.4.9"), original: 1},
		{to: "$KV.B.k", hdr: headerOf("$JS.ACK.hub.HASH.S.c.1.2.3.4.0.x"), original: 1},
		{to: "$KV.RENAMED.k", hdr: headerOf("$JS.ACK.S.c.1.2.3.4.0 "), original: 1},
		{to: "a", hdr: headerOf("$JS.ACK.T.c.1.2.3.4.0")},
		{to: "a", hdr: headerOf("$JS.ACK.S.d.1.2.3.4.0")},
		{to: "a", hdr: headerOf("$JS.ACK.S.c.1.5.3.4.0")},
		{to: "a", hdr: headerOf("$JS.ACK.S.c.1.2.3.5.0")},
		{to: "a", hdr: imported(`{"acc":"A\"1","rtt":1}`)},
		{to: "a", hdr: imported(`{"name":"\"acc\":\"B","acc":"A\"1"}`), original: 9},
		{to: "a", hdr: imported(`{"acc":"A\"2"}`)},
	} {
		if original, code := submit(&table, c.to, c.hdr, uint64(i+1)); original != c.original || code != 0 {
			t.Errorf("%q repeats %d with error %d, want %d", c.hdr, original, code, c.original)
		}
	}
}

func TestReadersAreBounded(t *testing.T) {
	table := New(section.NewDirty(), 0)
	for i := range ReadersMax - 1 {
		table.reader(fmt.Append(nil, i))
	}
	for _, c := range []struct {
		inputs []named
		want   jsapi.Code
	}{
		{inputs: []named{{"x", 1, 1}, {"y", 1, 1}}, want: jsapi.CodeOnceTooManyReaders},
		{inputs: []named{{"x", 1, 1}, {"x", 2, 2}}},
		{inputs: []named{{"x", 3, 3}, {"y", 1, 1}}, want: jsapi.CodeOnceTooManyReaders},
		{inputs: []named{{"x", 3, 3}, {"x", 4, 4}}},
	} {
		if _, code := submit(&table, "a", headerOf(c.inputs[0].value(), c.inputs[1].value()), 1); code != c.want {
			t.Errorf("%v: error %d, want %d", c.inputs, code, c.want)
		}
	}
}

func smallTable(scale consumer.Scale) *Table {
	table := new(New(section.NewDirty(), scale))
	for n := uint64(1); n <= 12; n++ {
		submit(table, "a", headerOf(named{time: 1000 * n, seq: n}.value()), n)
	}
	return table
}

func TestInputsBeyondTheEndOfAnArchiveAreNew(t *testing.T) {
	table, _ := restored(smallTable(0).Capture().Archive(), 0, 10)
	for n, want := range map[uint64]uint64{10: 10, 11: 0} { // order-free: separate checks
		if original, code := submit(table, "a", headerOf(named{time: 1000 * n, seq: n}.value()), 99); original != want || code != 0 {
			t.Errorf("input %d repeats %d with error %d, want %d", n, original, code, want)
		}
	}
}

func TestCaptureSharesTheChunksThatHaveNotChanged(t *testing.T) {
	table := new(New(section.NewDirty(), 0))
	add := func(from, to uint64) {
		for n := from; n <= to; n++ {
			table.add(table.reader([]byte("r")), &row{colTime: 1000 * n, colSeq: n, colOutput: n})
		}
	}
	add(1, 20*chunkRowsMax)
	capture := table.Capture()
	untouched := capture.SharedBytes()
	add(20*chunkRowsMax+1, 30*chunkRowsMax)
	grown := capture.SharedBytes()
	table.Clear()
	add(1, 20*chunkRowsMax)

	if cleared := capture.SharedBytes(); untouched > capture.Bytes || grown >= untouched || grown < capture.Bytes*3/4 || cleared != 0 {
		t.Errorf("of %d bytes, %d are shared at first, %d after more inputs, and %d after a purge", capture.Bytes, untouched, grown, cleared)
	}
}

func TestRecordsAreBounded(t *testing.T) {
	recordOf := func(nameBytes, rows int) []byte {
		var c chunk
		all := make([]row, rows)
		for i := range all {
			all[i] = row{colSeq: uint64(i), colOutput: 1}
		}
		c.fill(all, 0)
		return c.append(horizon{}.append(fields.AppendText(nil, strings.Repeat("x", nameBytes))))
	}
	table := New(section.NewDirty(), 0)
	if table.Restore(recordOf(readerBytesMax+1, 1), 1) || table.Restore(recordOf(1, chunkRowsMax), 1) || table.Digest(0) != 0 {
		t.Error("a record beyond the bounds was restored")
	}
	if !table.Restore(recordOf(readerBytesMax, chunkRowsMax-1), 1) || table.inputs != chunkRowsMax-1 {
		t.Errorf("the largest record has restored %d inputs", table.inputs)
	}
}

func TestDamagedBytesReachNoAssertion(t *testing.T) {
	const scale = 13
	table, saved := smallTable(scale), disk{}
	saved.save(table)
	archive := table.Capture().Archive()

	eachDamage := func(data []byte, try func()) {
		for bit := range 8 * len(data) {
			data[bit/8] ^= 1 << (bit % 8)
			try()
			data[bit/8] ^= 1 << (bit % 8)
		}
	}
	refused := 0
	eachDamage(archive, func() {
		back, ok := restored(archive, scale, 12)
		if !ok {
			refused++
		}
		d := disk{}
		d.save(back)
		if loaded, err := d.load(scale); err != nil || loaded.Digest(0) != back.Digest(0) {
			t.Fatalf("a damaged archive has made a table that cannot be loaded: %v", err)
		}
	})
	for _, id := range table.Sections(nil) {
		eachDamage(saved[id], func() {
			if _, err := saved.load(scale); err != nil {
				refused++
			}
		})
	}
	if refused == 0 {
		t.Error("no damage was noticed")
	}
}

func TestAWriteAllocatesNothing(t *testing.T) {
	table := New(section.NewDirty(), 0)
	var headers [][]byte
	for n := range uint64(4001) {
		headers = append(headers, headerOf(named{time: n * 1e6, seq: n ^ 15}.value()))
	}
	var w Write
	to, output := []byte("a"), uint64(0)
	allocations := testing.AllocsPerRun(len(headers)-1, func() {
		w.Reset()
		w.Add(to, headers[output%4000^7])
		output++
		if original, err := table.Check(&w); original == 0 && err == nil {
			table.Record(&w, output)
		}
	})
	if allocations > 0 || table.inputs < 4000 {
		t.Errorf("%v allocations for each of %d inputs", allocations, table.inputs)
	}
}

// The inputs are a second apart and have different subjects, and 16 workers that fetch 100 at a time finish them out of order.
func TestAMillionInputsTakeLessThan16MiB(t *testing.T) {
	gate.Only(t, "builds a large state")

	heapBytes := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	const round, total = 1600, ReaderInputsMax + 1600
	inputOf := func(n uint64) row {
		return row{colTime: 18e17 + n*1000000007, colSeq: n, colSubject: n * 2654435761 % (1 << 32)}
	}

	before := heapBytes()
	table := New(section.NewDirty(), 0)
	r := table.reader([]byte("r"))
	for i := range uint64(total / round * round) {
		input := inputOf(i - i%round + i%16*100 + i%round/16)
		input[colOutput] = i + 1
		table.add(r, &input)
	}
	table.dirty.Reset()
	used, estimate := heapBytes()-before, table.EstimateMemory()
	t.Logf("%d inputs take %d bytes, and are estimated at %d", table.inputs, used, estimate)
	if table.inputs != ReaderInputsMax || used >= 16<<20 || used > estimate*5/4 || used < estimate*3/4 {
		t.Fail()
	}

	oldest := inputOf(total/round*round - ReaderInputsMax)
	forgotten := inputOf(oldest[colSeq] - 1)
	if _, found := r.find(&oldest); !found || !r.forgotten.covers(&forgotten) || r.forgotten.covers(&oldest) {
		t.Errorf("the reader has forgotten up to %+v, want up to %v", r.forgotten, forgotten)
	}
	if _, perStream := Bounds(0); perStream != StreamInputsMax {
		t.Errorf("a stream remembers %d inputs", perStream)
	}
}
