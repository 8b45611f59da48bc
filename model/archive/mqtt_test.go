package archive

import (
	"encoding/base64"
	"testing"
)

func TestTheLargestSessionsOrInputsFitTheState(t *testing.T) {
	if size := base64.StdEncoding.EncodedLen(max(MQTTBytesMax, OnceBytesMax)) + 2*settingBytesMax; size > DocumentBytesMax {
		t.Fatalf("the state may take %d bytes, which no restore reads", size)
	}
}
