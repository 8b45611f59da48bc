package msgstore

// Live returns the number of live messages in O(blocks).
func (x *Index) Live() uint64 {
	x.tidyAll()
	live := 0
	for _, b := range x.blocks {
		live += b.live
	}
	return uint64(live)
}
