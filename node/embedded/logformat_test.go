package embedded

import (
	"fmt"
	"strings"
	"testing"
)

func TestTheLogFormatComesFromTheFlagOrTheFile(t *testing.T) {
	for _, c := range []struct {
		file, flag    string
		json, refused bool
	}{
		{},
		{file: "log_format: json", json: true},
		{flag: "--log_format json", json: true},
		{file: "log_format: json", flag: "--log_format text"},
		{file: "format: json, log_format: $format", json: true},
		{file: "log_format: xml", refused: true},
		{flag: "--log_format xml", refused: true},
	} {
		s, err := load(&Options{Flags: append(strings.Fields(c.flag), "-c", newTestServer(t, true).write(c.file))}, nil)
		switch {
		case c.refused && !strings.Contains(fmt.Sprint(err), "use text or json"), !c.refused && err != nil:
			t.Errorf("%+v: the error is %v", c, err)
		case !c.refused && s.Log.JSON != c.json:
			t.Errorf("%+v: JSON is %v", c, s.Log.JSON)
		}
	}
}
