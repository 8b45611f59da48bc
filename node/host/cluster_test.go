package host

import (
	"slices"
	"testing"
)

func TestClientURLsUseTheListenHost(t *testing.T) {
	if got := clientURLs("127.0.0.1:0", 4222); !slices.Equal(got, []string{"127.0.0.1:4222"}) {
		t.Errorf("clients are sent to %v", got)
	}
}
