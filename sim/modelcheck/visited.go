package modelcheck

// visited is a hash table, with open addressing, of the states that were reached and the budgets that were left there.
type visited struct {
	slots []visit
	used  int
}

type visit struct {
	hash uint64 // 0: the slot is free
	left budget
}

// add records a state. It reports false if the state was reached before with a budget that covers left: everything that could follow now
// could follow then, and no later, as the search is breadth-first.
func (v *visited) add(hash uint64, left budget) bool {
	if 4*v.used >= 3*len(v.slots) {
		v.grow()
	}
	hash = max(hash, 1)
	for i := hash; ; i++ {
		slot := &v.slots[i&uint64(len(v.slots)-1)]
		if slot.hash == 0 {
			*slot = visit{hash, left}
			v.used++
			return true
		}
		if slot.hash == hash && slot.left.covers(left) {
			return false
		}
	}
}

func (v *visited) grow() {
	old := v.slots
	*v = visited{slots: make([]visit, max(2*len(old), 1024))}
	for _, slot := range old {
		if slot.hash != 0 {
			v.add(slot.hash, slot.left)
		}
	}
}
