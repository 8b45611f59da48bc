package forward

import (
	"testing"

	"weir/model/jsapi"
	"weir/model/mqtt"
)

func TestAStreamWithNoAckAnswersOnlyLinks(t *testing.T) {
	for _, c := range []struct {
		reply         string
		noAck, answer bool
	}{
		{"", false, false},
		{"_INBOX.1", false, true},
		{"_INBOX.1", true, false},
		{mqtt.InboxPrefix + "1.leaf-1", true, true},
		{string((&address{reply: []byte("_INBOX.1")}).append(nil)), true, false},
		{string((&address{reply: []byte(mqtt.InboxPrefix + "1.leaf-1")}).append(nil)), true, true},
	} {
		if got := Answers(&jsapi.StreamConfig{NoAck: c.noAck}, []byte(c.reply)); got != c.answer {
			t.Errorf("with no_ack %v and the reply subject %q, the stream answers: %v", c.noAck, c.reply, got)
		}
	}
}
