package crossing

import (
	"testing"

	"weir/model/mqtt"
)

// An import removes header fields from a parked message while the message is in the inbox.
func TestAnInboxEndsEmptyAfterAHeaderHasChanged(t *testing.T) {
	var inbox Inbox
	inbox.Add(&Item{Message: mqtt.Message{Subject: []byte("a"), Header: []byte("NATS/1.0\r\nNats-Rollup: all\r\n\r\n")}})
	inbox.TakeUnrouted()[0].Header = nil
	inbox.TakeSettled()
	if !inbox.Empty() || inbox.Bytes() != 0 {
		t.Errorf("the inbox still counts %d bytes", inbox.Bytes())
	}
}
