package multiraft

// MemoryUse is what the groups of a server hold of its memory budget, in bytes.
type MemoryUse struct {
	// Cache has the newest blocks, written or not. Reads are under way.
	Cache, Reads int
	// Publishes are accepted and not yet applied, Appends wait for the disk, and LogTails are durable. A message can be in several.
	Publishes, Appends, LogTails int
}

// MemoryUse returns the present use.
func (gs *Groups) MemoryUse() MemoryUse {
	load := gs.journal.Load()
	return MemoryUse{
		Cache: gs.checkpointer.blocks.cached, Reads: gs.fetches.Bytes(),
		Publishes: load.ProposalBytes(), Appends: gs.journal.AppendBytes(), LogTails: load.EntryBytes(),
	}
}
