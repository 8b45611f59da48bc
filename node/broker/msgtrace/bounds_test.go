package msgtrace

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
)

func TestTextsOfEventsAroundTheirBound(t *testing.T) {
	for n := textBytesMax - 1; n <= textBytesMax+1; n++ {
		trace := Start(Request{Dest: "d"}, Ingress{})
		trace.Mapping([]byte(strings.Repeat("m", n-len("name"+"pattern"+"queue"))))
		trace.Egress(Egress{Conn: Conn{Name: "name"}, Pattern: "pattern", Queue: "queue"})
		report := trace.Report([]byte("{}"), 2*textBytesMax)
		if !json.Valid(report) || !bytes.Contains(report, []byte(`"mmm`)) || bytes.Contains(report, []byte(`"pattern"`)) != (n <= textBytesMax) {
			t.Errorf("with %d bytes of text the report ends in %s", n, report[max(len(report)-200, 0):])
		}
	}
}
