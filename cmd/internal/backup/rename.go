package backup

import (
	"bytes"
	"context"
	"encoding/json"
	"slices"
	"strings"

	"weir/cmd/internal/migrate"
	"weir/model/archive"
	"weir/model/jsapi"
)

// rename prepares a stream and its configuration for the name As.
func (r *Restore) rename(ctx context.Context, s *stored, config map[string]json.RawMessage) error {
	config["name"] = jsapi.AppendJSON(nil, r.As)

	_, err := streamInfo(ctx, r.Server, s.Name)
	beside := err == nil
	if !beside && !migrate.Refused(err, jsapi.CodeStreamNotFound) {
		return err
	}
	// The copy must neither take messages from the original, nor send any to its clients.
	if beside {
		for _, member := range []string{"subjects", "mirror", "mirror_direct", "sources", "republish", "subject_transform"} {
			delete(config, member)
		}
		r.Out.say("%s: does not get the subjects, origins, republishing and push consumers of %s, which exists", r.As, s.Name)
	}

	isBucket := r.renameBucket(s, config)
	s.head.Consumers = slices.DeleteFunc(s.head.Consumers, func(c archive.Consumer) bool {
		sends := c.Config.Push() || c.Config.DeadLetterSubject() != ""
		return isBucket || beside && sends
	})
	s.head.State.Consumers = len(s.head.Consumers)
	return nil
}

// bucketPrefixes maps the start of the name of a bucket's stream to that of its subjects.
var bucketPrefixes = map[string]string{"KV": "$KV.", "OBJ": "$O."}

// renameBucket moves the subjects of a bucket or object store, which hold its name. It reports whether both names are such.
func (r *Restore) renameBucket(s *stored, config map[string]json.RawMessage) bool {
	kind, oldName, _ := strings.Cut(s.Name, "_")
	newName, sameKind := strings.CutPrefix(r.As, kind+"_")
	if bucketPrefixes[kind] == "" || !sameKind || s.config.Mirror != nil {
		return false
	}

	from, to := []byte(bucketPrefixes[kind]+oldName+"."), []byte(bucketPrefixes[kind]+newName+".")
	s.head.Rename = func(subject []byte) []byte {
		if rest, ok := bytes.CutPrefix(subject, from); ok {
			return slices.Concat(to, rest)
		}
		return subject
	}

	var subjects []string
	for _, subject := range s.config.Subjects {
		subjects = append(subjects, string(s.head.Rename([]byte(subject))))
	}
	config["subjects"] = jsapi.AppendJSON(nil, subjects)
	return true
}
