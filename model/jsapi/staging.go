package jsapi

import (
	"bytes"
	"encoding/json"
	"strings"
)

// A staged stream is restored from a series of archives, each with the messages that follow the last one. In between it stays hidden, and
// outlives restarts and leaders. The requests are variants of STREAM.RESTORE, so that the same permission covers them.

// The actions of a StageRequest.
const (
	// StageList returns the staged streams of the account. The stream in the subject means nothing.
	StageList = "list"
	// StageAppend receives an archive without consumers. It creates the stream if there is none.
	StageAppend = "append"
	// StageTrim removes messages, and the consumers that a failed StageFinish has left.
	StageTrim = "trim"
	// StageFinish receives a last archive, and makes the stream visible.
	StageFinish = "finish"
	// StageDiscard deletes the stream.
	StageDiscard = "discard"
)

// StageRequest is the part of a RestoreRequest that concerns a staged stream.
type StageRequest struct {
	Action string `json:"action"`
	// Label is the Identity of the stream that is copied, a colon, and any text. It must be the same in all requests for one copy.
	Label string `json:"label,omitempty"`
	Trim  Trim   `json:"trim,omitzero"`
}

// Trim names messages to remove. They need not exist.
type Trim struct {
	// Below removes all lower sequences.
	Below uint64 `json:"below,omitempty"`
	// Subjects does the same for the literal subject in each Filter.
	Subjects []PurgeRequest `json:"subjects,omitempty"`
	// Ranges are pairs of a first and a last sequence.
	Ranges [][2]uint64 `json:"ranges,omitempty"`
}

// StageResponse is the part of a RestoreResponse that answers a StageRequest.
type StageResponse struct {
	// Labels answers StageList, by the names of the streams.
	Labels map[string]string `json:"labels,omitempty"`
	// State is that before an archive, or after a trim.
	State StreamState `json:"state,omitzero"`
	// More says that a trim has done only a part, and has to be repeated.
	More bool `json:"more,omitempty"`
}

// stagedPrefix and the label make the restore token of a staged stream.
const stagedPrefix = "staged:"

// ForStaging is ForRestore for a staged stream.
func (c *StreamConfig) ForStaging(label string) *StreamConfig {
	return c.ForRestore(stagedPrefix + label)
}

// StageLabel returns the label of a staged stream.
func (c *StreamConfig) StageLabel() (label string, staged bool) {
	return strings.CutPrefix(c.Metadata[metadataRestoring], stagedPrefix)
}

// InheritedIdentity returns the Identity of the stream whose place a stream has taken, or "". initial is its first configuration.
func InheritedIdentity(initial []byte) string {
	var config StreamConfig
	if !bytes.Contains(initial, []byte(stagedPrefix)) || json.Unmarshal(initial, &config) != nil {
		return ""
	}

	label, staged := config.StageLabel()
	if !staged {
		return ""
	}
	identity, _, _ := strings.Cut(label, ":")
	return identity
}

// ValidStageLabel reports whether a label is short and fit for a header.
func ValidStageLabel(label string) bool {
	unfit := func(r rune) bool { return r <= ' ' || r > '~' }
	return len(label) <= 64 && strings.Contains(label, ":") && !strings.ContainsFunc(label, unfit)
}
