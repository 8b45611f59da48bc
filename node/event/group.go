package event

// MembersSection is the id of the section of a checkpoint that holds the members of the group (package replica encodes
// them). It belongs neither to the state machine nor to the index of messages.
const MembersSection = IndexSections - 1

// TermsSection is the id of the section that says where the latest terms of a stream's log began (node/multiraft/internal/volumes encodes
// it). The sections of the state machine have the ids below it.
const TermsSection = MembersSection - 1
