package backup

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"weir/model/archive"
	"weir/model/jsapi"
	"weir/node/admin/importer"
	"weir/node/admin/points"
)

// rename prepares a stream and its configuration for the name As.
func (r *Restore) rename(ctx context.Context, s *stored, config map[string]json.RawMessage) error {
	// Up to 0.14.0, a copy with this name kept its subjects, to be appended to the bucket. Those steps would now lose the copy's values.
	if kind, _, _ := strings.Cut(s.Name, "_"); bucketPrefixes[kind] != "" && kind != s.Name && r.As == s.Name+"_SINCE" {
		return fmt.Errorf("a copy named %s no longer keeps the subjects of %s, so it cannot be appended to it; to undo a purge, pass "+
			"--missing instead of --as, or before the upgrade is finalized, use the weir command of 0.14.0; for a copy, choose another name",
			r.As, s.Name)
	}
	config["name"] = jsapi.AppendJSON(nil, r.As)

	_, err := streamInfo(ctx, r.Server, s.Name)
	s.isCopy = err == nil || leaderless(err) || importer.Refused(err, jsapi.CodeStreamOfflineReason)
	if !s.isCopy && !importer.Refused(err, jsapi.CodeStreamNotFound) {
		return err
	}
	// The copy must take neither messages nor reserved storage from the original, and send nothing to its clients.
	if s.isCopy {
		for _, member := range []string{"subjects", "mirror", "mirror_direct", "sources", "republish", "subject_transform", "allow_msg_schedules"} {
			delete(config, member)
		}
		config["max_bytes"] = json.RawMessage("-1")
		r.Out.say("%s: does not get the subjects, origins, republishing, schedules, max_bytes and push consumers of %s, which exists", r.As, s.Name)
	}

	isBucket := r.renameBucket(s, config)
	s.dropConsumers(func(c *jsapi.ConsumerConfig) bool {
		sends := c.Push() || c.Sourcing || c.DeadLetterSubject() != ""
		return isBucket || s.isCopy && sends
	})
	return r.stopExpiry(ctx, s, config)
}

// stopExpiry keeps the messages of a copy for as long as somebody wants to look at them. A stream without its original may be meant to
// replace it, and is changed only if messages would be gone at once.
func (r *Restore) stopExpiry(ctx context.Context, s *stored, config map[string]json.RawMessage) error {
	errExpires := errors.New("a message expires")
	judge := func(m *archive.Message) error {
		if life := lifetime(s.config, m); life > 0 && (s.isCopy || time.Since(time.Unix(0, m.Time)) >= life) {
			return errExpires
		}
		return nil
	}

	var err error
	if s.config.AllowMsgTTL {
		err = r.Repository.Intact(ctx, s.Stream, judge, func(points.Gap) {}) // the upload reports gaps
	} else if s.Messages > 0 {
		err = judge(&archive.Message{Time: int64(s.head.State.FirstTime)})
	}
	if !errors.Is(err, errExpires) {
		return err
	}

	for _, member := range []string{"max_age", "allow_msg_ttl", "subject_delete_marker_ttl"} {
		delete(config, member)
	}
	r.Out.say("%s: gets no max_age and no TTLs, unless --set names them, so that its messages do not expire", r.As)
	return nil
}

// bucketPrefixes maps the start of the name of a bucket's stream to that of its subjects.
var bucketPrefixes = map[string]string{"KV": "$KV.", "OBJ": "$O."}

// renameBucket moves the subjects of a bucket or object store, which hold its name. It reports whether both names are such.
func (r *Restore) renameBucket(s *stored, config map[string]json.RawMessage) bool {
	kind, oldName, _ := strings.Cut(s.Name, "_")
	newName, sameKind := strings.CutPrefix(r.As, kind+"_")
	prefix := bucketPrefixes[kind]
	if prefix == "" || !sameKind || config["mirror"] != nil {
		return false
	}

	// The messages of a mirror may have the name of its origin.
	move := func(subject []byte) []byte {
		rest, inBucket := bytes.CutPrefix(subject, []byte(prefix))
		name, key, ok := bytes.Cut(rest, []byte("."))
		if inBucket && ok && (string(name) == oldName || s.config.Mirror != nil) {
			return slices.Concat([]byte(prefix+newName+"."), key)
		}
		return subject
	}
	descriptions := []byte("$O." + newName + ".M.")
	s.head.Edit = func(m *archive.Message) {
		if m.Subject = move(m.Subject); bytes.HasPrefix(m.Subject, descriptions) {
			m.Payload = moveObject(m.Payload, newName)
		}
	}

	var subjects []string
	for _, subject := range s.config.Subjects {
		subjects = append(subjects, string(move([]byte(subject))))
	}
	if subjects == nil {
		subjects = []string{prefix + newName + ".>"}
	}
	config["subjects"] = jsapi.AppendJSON(nil, subjects)

	if !s.isCopy { // a copy has lost these already
		r.moveRouting(s, config, func(subject string) string { return string(move([]byte(subject))) })
	}
	return true
}

// moveRouting adapts what else in the configuration of a renamed bucket names its subjects.
func (r *Restore) moveRouting(s *stored, config map[string]json.RawMessage, move func(subject string) string) {
	if s.config.Republish != nil {
		moved := *s.config.Republish
		moved.Source = move(moved.Source)
		config["republish"] = jsapi.AppendJSON(nil, moved)
	}
	if old := s.config.SubjectTransform; old != nil {
		config["subject_transform"] = jsapi.AppendJSON(nil, jsapi.SubjectTransform{Source: move(old.Source), Destination: move(old.Destination)})
	}

	// A source with another transform is a new one, which would start over and replace newer values. The operator has to decide that.
	if len(s.config.Sources) > 0 {
		delete(config, "sources")
		r.Out.say("%s: does not get the sources of %s, which store keys under the old name; added anew, they copy from the start", r.As, s.Name)
	}
}

// moveObject returns the description of an object in another store. Clients write to the store that it names, and follow its link.
func moveObject(description []byte, store string) []byte {
	var object map[string]any
	decoder := json.NewDecoder(bytes.NewReader(description))
	decoder.UseNumber()
	_ = decoder.Decode(&object) // what is no description stays as it is
	old, named := object["bucket"].(string)
	if !named {
		return description
	}

	object["bucket"] = store
	options, _ := object["options"].(map[string]any)
	if link, _ := options["link"].(map[string]any); link["bucket"] == old {
		link["bucket"] = store
	}
	return jsapi.AppendJSON(nil, object)
}
