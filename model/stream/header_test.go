package stream

import (
	"strings"
	"testing"
	"time"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/stream/internal/admit"
)

// TestAddedFieldsFitTheBlock publishes headers of every size near the largest, to which the stream adds fields.
func TestAddedFieldsFitTheBlock(t *testing.T) {
	for _, fields := range []string{"Nats-TTL:1", "Nats-Schedule:@every 1h\r\nNats-Schedule-Target:S.b"} {
		config := unlimited()
		config.Name, config.Subjects, config.AllowMsgSchedules, config.AllowRollup, config.AllowMsgTTL = "S", []string{"S.>"}, true, true, true
		config.SubjectDeleteMarkerTTL = time.Hour
		m := New(Options{Account: "A", Name: "S", Config: &config, Incarnation: 3})
		stored, refused := 0, 0
		for size := admit.HeaderBytesMax - 40; size <= admit.HeaderBytesMax+1; size++ {
			hdr := "NATS/1.0\r\n" + fields + "\r\nPad:"
			hdr += strings.Repeat("x", size-len(hdr)-len("\r\n\r\n")) + "\r\n\r\n"
			var out effect.List
			publish := command.Command{Kind: command.Publish, Subject: []byte("S.a"), Header: []byte(hdr)}
			m.Apply(m.Applied()+1, command.Append(command.AppendHeader(nil, 1, 0), &publish), &out)
			for _, e := range out.Effects {
				switch {
				case e.Kind == effect.Store && len(e.Header) > admit.HeaderBytesMax:
					t.Fatalf("a header of %d bytes becomes one of %d", size, len(e.Header))
				case e.Kind == effect.Store:
					stored++
				case e.Kind == effect.Result && e.Err != nil:
					refused++
				}
			}
		}
		if stored == 0 || refused == 0 {
			t.Errorf("%s: %d stored, %d refused", fields, stored, refused)
		}
	}
}
