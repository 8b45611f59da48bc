package oracle

import (
	"encoding/json"
	"strconv"
	"strings"

	"weir/model/jsapi"
	"weir/model/rules"
)

// need is the room that a message takes in a stream that discards new messages.
type need struct {
	msgs, bytes int64
	// marker says that it may exceed the limits by their overdraft.
	marker bool
}

// needOf returns the size of a message, less what it removes. A delete marker that is all that remains of its key needs nothing.
func (s *Stream) needOf(m Message, fields map[string]string) need {
	var same, removed []Message
	for _, old := range s.Messages {
		if old.Subject == m.Subject {
			same = append(same, old)
		}
	}
	rollup, history := strings.ToLower(fields["Nats-Rollup"]), int(s.Config.MaxMsgsPerSubject)
	switch {
	case rollup == "all":
		removed = s.Messages
	case rollup == "sub":
		removed = same
	case history > 0 && len(same) >= history:
		removed = same[:1]
	}

	n := need{msgs: 1, bytes: int64(s.size(m))}
	for _, old := range removed {
		n.msgs = 0
		n.bytes = max(n.bytes-int64(s.size(old)), 0)
	}
	if len(same) == 0 {
		return n
	}

	operation := fields["KV-Operation"]
	deletesKey := (operation == "DEL" || operation == "PURGE") && history > 0 && m.Payload == "" && len(m.Header) <= 256
	if deletesKey && (rollup != "" || history == 1) {
		return need{}
	}
	deletesObject := s.objectOf(m).Deleted && rollup != "" && n.bytes <= 256
	replaces := history > 0 && len(same) >= history
	sentBytes := len(m.Header) + len(m.Payload) - m.inheritedBytes
	renewsLock := replaces && fields["Nats-Expected-Last-Subject-Sequence"] != "" && sentBytes <= 256
	n.marker = deletesKey || deletesObject || renewsLock
	return n
}

// checkRoom refuses a message that needs more than is free. taken is what the earlier messages of its batch need.
func (s *Stream) checkRoom(taken, n need) *jsapi.Error {
	freeMsgs := s.Config.MaxMsgs - int64(len(s.Messages)) - taken.msgs
	freeBytes := s.Config.MaxBytes - int64(s.Bytes()) - taken.bytes
	if n.marker {
		freeMsgs += max(s.Config.MaxMsgs/16, 16384)
		freeBytes += max(s.Config.MaxBytes/16, 1<<20)
	}
	switch {
	case s.Config.MaxMsgs > 0 && n.msgs > max(freeMsgs, 0):
		return jsapi.CodeStreamStoreFailed.With("maximum messages exceeded")
	case s.Config.MaxBytes > 0 && n.bytes > max(freeBytes, 0):
		return jsapi.CodeStreamStoreFailed.With("maximum bytes exceeded")
	}
	return nil
}

// object is the metadata of an object.
type object struct {
	NUID    string
	Chunks  uint64
	Deleted bool
}

// objectOf decodes the metadata of an object. Any other message yields the zero value.
func (s *Stream) objectOf(m Message) (o object) {
	bucket, isStore := strings.CutPrefix(s.Config.Name, "OBJ_")
	if !isStore || !strings.HasPrefix(m.Subject, "$O."+bucket+".M.") || json.Unmarshal([]byte(m.Payload), &o) != nil {
		return object{}
	}
	return o
}

// checkChunks refuses metadata that names more chunks than the store holds.
func (s *Stream) checkChunks(m Message, fields map[string]string) *jsapi.Error {
	o := s.objectOf(m)
	plain := s.Config.Retention == jsapi.LimitsRetention && s.Config.SubjectTransform == nil
	if !s.Version.Has(rules.MetadataNeedsChunks) || !plain || o.NUID == "" || o.Deleted {
		return nil
	}

	var held uint64
	exists, replaced := false, false // the object, by chunks that follow its latest metadata
	for _, old := range s.Messages {
		switch old.Subject {
		case m.Subject:
			exists, replaced = true, false
		case s.chunkSubject(o):
			held++
			replaced = exists
		}
	}
	sent, _ := strconv.ParseUint(fields["Weir-Chunks-Sent"], 10, 64)
	if held < o.Chunks && (s.Version.Has(rules.AllMetadataNeedsChunks) || replaced || sent > 0 && held != sent) {
		return jsapi.CodeStreamStoreFailed.With(jsapi.ChunksMissing)
	}
	return nil
}
