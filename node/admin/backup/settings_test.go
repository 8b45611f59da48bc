package backup

import (
	"testing"
	"time"

	"weir/model/archive"
	"weir/model/header"
	"weir/model/jsapi"
)

// A restore reports the messages that are past their lifetime as gone, and advises deleting the stream.
func TestLifetimeOfSchedulesAndSealedMessages(t *testing.T) {
	schedule := header.Append(nil, header.Schedule, "@every 1h")
	withTTL := func(hdr []byte) []byte { return header.Append(append([]byte(nil), hdr...), header.TTL, "1h") }
	scheduling := jsapi.StreamConfig{MaxAge: time.Minute, AllowMsgTTL: true, AllowMsgSchedules: true}

	for _, c := range []struct {
		name   string
		config jsapi.StreamConfig
		header []byte
		want   time.Duration
	}{
		{"an ordinary message", scheduling, withTTL(nil), time.Minute},
		{"a schedule", scheduling, schedule, 0},
		{"a schedule with a TTL", scheduling, withTTL(schedule), time.Hour},
		{"a schedule in a mirror", jsapi.StreamConfig{MaxAge: time.Minute}, schedule, time.Minute},
		{"a sealed message with a TTL", jsapi.StreamConfig{AllowMsgTTL: true, Sealed: true}, withTTL(nil), 0},
	} {
		if got := lifetime(&c.config, &archive.Message{Header: c.header}); got != c.want {
			t.Errorf("%s lasts for %v, want %v", c.name, got, c.want)
		}
	}
}
