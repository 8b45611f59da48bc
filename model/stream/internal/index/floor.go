package index

// A stream that is restored from a backup has lost its latest messages, but clients still know their sequences: a reader resumes behind
// one, and a conditional write expects one. So new messages must get higher sequences.
//
// Moving Last would do that, but programs expect Last to be the sequence of the last message, until they have written the next one. So the
// floor changes nothing but Next. With the messages 1 to 3 and a floor of 1000, Last is 3 and Next is 1000. After one more message, Last is
// 1000, Next is 1001, and the sequences 4 to 999 look like those of removed messages, which take no memory.

// Next returns the sequence of the next message, unless that message brings its own from an origin or an archive.
func (x *Index) Next() uint64 { return max(x.last+1, x.floor) }

// Floor returns the lowest sequence that Next may return, or 0. It stays when the stream has passed it.
func (x *Index) Floor() uint64 { return x.floor }

// SetFloor replaces the floor, and returns true. It refuses a sequence above SeqMax.
func (x *Index) SetFloor(seq uint64) bool {
	if seq > SeqMax {
		return false
	}
	x.floor = seq
	return true
}
