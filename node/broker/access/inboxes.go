package access

import (
	"bytes"
	"slices"

	"weir/model/jsapi"
	"weir/model/readrules"
	"weir/model/subject"
)

// configuringCalls are parts of the subjects of the requests that give a stream its subjects.
var configuringCalls = [][]byte{[]byte(".STREAM.CREATE."), []byte(".STREAM.UPDATE."), []byte(".STREAM.RESTORE.")}

func configuresStream(call *jsapi.Call, to []byte) bool {
	readsOnly := call.Kind == jsapi.CallPull || call.Kind == jsapi.CallDirectGet
	return call.IsAPI() && !readsOnly && slices.ContainsFunc(configuringCalls, func(part []byte) bool { return bytes.Contains(to, part) })
}

// withInboxLimit returns the header of a request that gives a stream some subjects. Unless the user may subscribe to everything, that
// header tells the leader by which of them the stream may capture inboxes.
func (u *user) withInboxLimit(hdr []byte, subjects []string) []byte {
	if u.GetsEverything() {
		return hdr
	}
	forbidden := func(pattern string) bool {
		return !readrules.CapturesInboxes(pattern) || !subject.Valid(pattern) || !u.getsAllOf(pattern) || u.permissions.Overhears(pattern)
	}
	return readrules.LimitInboxes(hdr, slices.DeleteFunc(subjects, forbidden))
}

// GetsEverything implements subs.Sender.
func (u *user) GetsEverything() bool { return u.permissions == nil || u.getsAllOf(">") }

// getsAllOf reports whether a user with permissions may subscribe to a pattern, and no deny rule overlaps it.
func (u *user) getsAllOf(pattern string) bool {
	return u.MaySubscribe([]byte(pattern)) && !u.permissions.Filters([]byte(pattern))
}
