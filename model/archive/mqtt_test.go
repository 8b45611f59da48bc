package archive

import (
	"encoding/base64"
	"testing"
)

func TestTheLargestSessionsFitTheState(t *testing.T) {
	if size := base64.StdEncoding.EncodedLen(MQTTBytesMax) + 2*settingBytesMax; size > DocumentBytesMax {
		t.Fatalf("the state may take %d bytes, which no restore reads", size)
	}
}
