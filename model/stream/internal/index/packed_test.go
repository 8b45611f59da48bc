package index

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// randomPage returns a page whose fields have random numbers of significant bits, and its rows.
func randomPage(random *rand.Rand) (p *page, rows []row, ttls []TTL) {
	number := func(bits int) func() uint64 {
		base, width := random.Uint64(), random.IntN(bits+1)
		shift := random.IntN(bits - width + 1)
		return func() uint64 { return base + random.Uint64()>>(64-width)<<shift }
	}
	time, subject, size, ttl := number(64), number(32), number(32), number(32)
	p = &page{bits: new(bitmap)}
	r, batch := row{}, 1+random.IntN(3)*random.IntN(50)
	for i := range []int{1, 63, 64, 65, pageRows, 1 + random.IntN(pageRows)}[random.IntN(6)] {
		if random.IntN(batch) == 0 {
			r.time = int64(time())
		}
		r.subject, r.size = uint32(subject()), Size(size())
		rows, ttls = append(rows, r), append(ttls, TTL(ttl()))
		p.write(i, r, ttls[i])
		p.bits.set(i)
		p.live++
		if random.IntN(400) == 0 {
			p.pack()
		}
	}
	if p.packable() {
		p.pack()
	}
	return p, rows, ttls
}

func TestPackedRowsAreThoseThatWereWritten(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for round := range 300 {
		p, rows, ttls := randomPage(random)
		if p.plain != nil || !p.packed.valid() {
			t.Fatalf("round %d: the page is not packed", round)
		}
		seen := 0
		for i, r := range p.messages {
			if r != rows[i] || p.row(i) != rows[i] || p.ttl(i) != ttls[i] {
				t.Fatalf("round %d: row %d is %v, %v with TTL %d; want %v with %d", round, i, r, p.row(i), p.ttl(i), rows[i], ttls[i])
			}
			seen++
		}
		id := rows[random.IntN(len(rows))].subject + uint32(random.IntN(2))
		for i, r := range rows {
			matches := group{p, uint64(i / wordBits * wordBits), p.bits[i/wordBits]}.of(id)
			if found := matches>>(i%wordBits)&1 != 0; found != (r.subject == id) || seen != len(rows) {
				t.Fatalf("round %d: a search for subject %d says %t of row %d with %d; %d rows", round, id, found, i, r.subject, seen)
			}
		}
	}
}

// TestValidPackedRowsCanBeRead damages the part that says where the rest is. Reading what passes must not panic.
func TestValidPackedRowsCanBeRead(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 4))
	refused := 0
	for range 40 {
		p, _, _ := randomPage(random)
		for range 50 {
			k := slices.Clone(p.packed)
			k[random.IntN(min(len(k), changesOffset+16))] ^= 1 << random.IntN(8)
			if k = k[:len(k)-random.IntN(2)*random.IntN(len(k))]; !k.valid() {
				refused++
				continue
			}
			for i, r := range k.all {
				if k.ttl(i); r != (row{k.time(i), k.subject(i), k.size(i)}) {
					t.Fatalf("row %d reads in two ways", i)
				}
			}
		}
	}
	if refused < 1000 {
		t.Errorf("only %d damaged pages are refused", refused)
	}
}
