package rules

// Each constant says what holds from its version on, and what held before. A search for its name finds the code of both.

// Version 6.
const (
	// VersionInState: the command RaiseVersion exists, and checkpoints and digests hold the version in force.
	VersionInState Change = 6
)
