package tcp

import (
	"errors"
	"io"
	"testing"
	"time"
)

// TestEndOfAPeerIsKnownBeforeItIsRead closes one end while the other is not reading. On other systems, only a read finds the end.
func TestEndOfAPeerIsKnownBeforeItIsRead(t *testing.T) {
	a, b := peers(t, nil, nil)
	if err := errors.Join(a.Start(nil), b.Start(nil)); err != nil {
		t.Fatal(err)
	}
	if a.Ended(0) {
		t.Error("a connection that stands has ended")
	}
	b.Close(io.EOF)
	if a.Ended(time.Hour) || !a.Ended(0) {
		t.Error("the end is not known, or was asked for although something came just now")
	}
}
