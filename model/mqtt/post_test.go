package mqtt

// The fixture has no duplicate window. The stories of node/mqtt test posts with that of a real stream.

func (f *fixture) Original([]byte) (uint64, bool) { return 0, false }
func (f *fixture) MayRemember() bool              { return true }
func (f *fixture) Remember([]byte, uint64)        {}
func (f *fixture) LastSeq() uint64                { return f.last }
