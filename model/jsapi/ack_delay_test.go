package jsapi

import (
	"fmt"
	"testing"
)

func TestOversizedDelayIsIgnored(t *testing.T) {
	for more, want := range []int64{5, 0} {
		if got := ParseAckBody(fmt.Appendf(nil, "-NAK%*s", delayBytesMax+more, `{"delay":5}`)); got.Kind != AckNak || got.Delay != want {
			t.Errorf("%d bytes too many: %+v", more, got)
		}
	}
}
