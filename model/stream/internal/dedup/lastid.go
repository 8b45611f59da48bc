package dedup

import "strings"

// hiddenPrefix begins a LastID that has been replaced with its key. It ends a header field, so no ID has it.
const hiddenPrefix = "\r\n"

func hidden(id []byte) string {
	key := KeyOf(id)
	return hiddenPrefix + string(key[:])
}

func (w *Window) lastIDHidden() bool { return strings.HasPrefix(w.LastID, hiddenPrefix) }

// HideLastID keeps only as much of LastID as IsLastID needs.
func (w *Window) HideLastID() {
	if w.LastID != "" && !w.lastIDHidden() {
		w.LastID = hidden([]byte(w.LastID))
	}
}

// IsLastID reports whether the last stored message had that ID.
func (w *Window) IsLastID(id []byte) bool {
	if w.lastIDHidden() {
		return hidden(id) == w.LastID
	}
	return string(id) == w.LastID
}

// VisibleLastID returns LastID, or "" if it is hidden.
func (w *Window) VisibleLastID() string {
	if w.lastIDHidden() {
		return ""
	}
	return w.LastID
}
