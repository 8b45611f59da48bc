package consumer

// hint is one element of a heap: a sequence, ordered by at and then by seq.
type hint struct {
	at  int64
	seq uint64
}

func (h hint) less(o hint) bool { return h.at < o.at || h.at == o.at && h.seq < o.seq }

// heap is a min-heap of hints. It duplicates package heap because every delivery and acknowledgement uses it, and inlined comparisons are
// twice as fast.
type heap struct {
	hints []hint
}

func (h *heap) len() int { return len(h.hints) }

func (h *heap) top() hint { return h.hints[0] }

// clear empties the heap, and releases its memory if that is large.
func (h *heap) clear() {
	h.hints = h.hints[:0]
	if cap(h.hints) >= 2*shrinkMin {
		h.hints = nil
	}
}

// truncate empties the heap and keeps its memory.
func (h *heap) truncate() { h.hints = h.hints[:0] }

// add appends a hint without ordering it; order must follow.
func (h *heap) add(e hint) { h.hints = append(h.hints, e) }

// order establishes the heap invariant after calls of add.
func (h *heap) order() {
	for i := len(h.hints)/2 - 1; i >= 0; i-- {
		h.down(i)
	}
}

func (h *heap) push(e hint) {
	h.hints = append(h.hints, e)
	i := len(h.hints) - 1
	for i > 0 {
		parent := (i - 1) / 2
		if !e.less(h.hints[parent]) {
			break
		}
		h.hints[i] = h.hints[parent]
		i = parent
	}
	h.hints[i] = e
}

func (h *heap) pop() {
	last := len(h.hints) - 1
	h.hints[0] = h.hints[last]
	h.hints = h.hints[:last]
	if last > 1 {
		h.down(0)
	}
}

// down sifts the hint at i down.
func (h *heap) down(i int) {
	e := h.hints[i]
	for {
		child := 2*i + 1
		if child >= len(h.hints) {
			break
		}
		if right := child + 1; right < len(h.hints) && h.hints[right].less(h.hints[child]) {
			child = right
		}
		if !h.hints[child].less(e) {
			break
		}
		h.hints[i] = h.hints[child]
		i = child
	}
	h.hints[i] = e
}
