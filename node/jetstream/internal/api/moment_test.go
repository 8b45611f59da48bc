package api

import (
	"fmt"
	"strings"
	"testing"
)

func TestMalformedRequestForAMomentIsRefused(t *testing.T) {
	w := newWorld()
	w.mustRequest(t, "STREAM.CREATE.S", `{"name":"S"}`)
	for _, moment := range []string{`{"action":"pause"}`, fmt.Sprintf(`{"action":"keep","id":%q}`, strings.Repeat("x", momentIDBytesMax+1))} {
		w.mustRefuseWith(t, "STREAM.SNAPSHOT.S", `{"weir_moment":`+moment+`}`, "bad request")
	}
}
