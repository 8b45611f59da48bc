package backup

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"weir/model/archive"
	"weir/model/header"
	"weir/model/jsapi"
)

// Settings are members of a stream's configuration. It is a flag that takes NAME=VALUE, and may be repeated.
type Settings map[string]json.RawMessage

// durationMembers are the members that take a duration. For any other, "100m" would become a size of 6 TB.
var durationMembers = []string{"max_age", "duplicate_window", "subject_delete_marker_ttl"}

// Set adds a member. Its value is JSON, a duration, or a word.
func (s *Settings) Set(text string) error {
	name, value, ok := strings.Cut(text, "=")
	if name = strings.ToLower(name); !ok || name == "name" {
		return errors.New("it takes NAME=VALUE, such as max_age=0; --as changes the name")
	}

	member := json.RawMessage(value)
	if duration, err := time.ParseDuration(value); err == nil && slices.Contains(durationMembers, name) {
		member = jsapi.AppendJSON(nil, duration)
	} else if !json.Valid(member) {
		member = jsapi.AppendJSON(nil, value)
	}
	decoder := json.NewDecoder(bytes.NewReader(jsapi.AppendJSON(nil, Settings{name: member})))
	decoder.DisallowUnknownFields()
	err := decoder.Decode(&jsapi.StreamConfig{})
	if _, wrongType := errors.AsType[*json.UnmarshalTypeError](err); wrongType {
		return fmt.Errorf(`%s takes no such value; write a size as 1000000, a duration as 720h, and a list as ["a","b"]`, name)
	}
	if err != nil {
		return err
	}

	if *s == nil {
		*s = Settings{}
	}
	(*s)[name] = member
	return nil
}

// String implements pflag.Value. There is no default to show.
func (*Settings) String() string { return "" }

// Type implements pflag.Value.
func (*Settings) Type() string { return "setting" }

// lifetime returns the age at which a stream removes a message, or 0.
func lifetime(config *jsapi.StreamConfig, m *archive.Message) time.Duration {
	if config.Sealed {
		return 0
	}
	maxAge := config.MaxAge
	if config.AllowMsgSchedules && len(header.Get(m.Header, header.Schedule)) > 0 {
		maxAge = 0 // only its own TTL ends a pending schedule
	}

	text := header.Get(m.Header, header.TTL)
	if !config.AllowMsgTTL || len(text) == 0 {
		return maxAge
	}
	if header.EqualFold(text, "never") {
		return 0
	}

	ttl, err := time.ParseDuration(string(text))
	if err != nil {
		ttl, _ = time.ParseDuration(string(text) + "s")
	}
	if ttl <= 0 || maxAge > 0 && maxAge < ttl {
		return maxAge
	}
	return ttl
}

// liftingFlags returns the flags with which a restored stream removes no message.
func liftingFlags(config *jsapi.StreamConfig) (flags []string) {
	lift := func(applies bool, setting string) {
		if applies {
			flags = append(flags, "--set", setting)
		}
	}

	lift(config.MaxAge > 0, "max_age=0")
	lift(config.AllowMsgTTL, "allow_msg_ttl=false")
	lift(config.SubjectDeleteMarkerTTL > 0, "subject_delete_marker_ttl=0")
	lift(config.MaxMsgs > 0, "max_msgs=-1")
	lift(config.MaxBytes > 0, "max_bytes=-1")
	if flags == nil { // these change what kind of stream it is
		lift(config.MaxMsgsPerSubject > 0, "max_msgs_per_subject=-1")
		lift(config.AllowMsgSchedules, "allow_msg_schedules=false")
		lift(config.Retention != jsapi.LimitsRetention, "retention=limits")
	}
	return flags
}
