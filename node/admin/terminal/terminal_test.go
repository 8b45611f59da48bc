package terminal

import (
	"io"
	"strings"
	"testing"
)

func TestOnlyPrintableTextReachesTheTerminal(t *testing.T) {
	for text, want := range map[string]string{
		"\x1b[2J\a\b\r\x7f":       `\x1b[2J\a\b\r\x7f`,
		"\u009b\u202e\u2028":      `\u009b\u202e\u2028`,
		"\ufeff\u200b\u2066":      `\ufeff\u200b\u2066`,
		"注\u3000文\u00a0\u200c":    "注\u3000文\u00a0\u200c",
		"👩\u200d💻":                "👩\u200d💻",
		"\x9b\xff":                `\x9b\xff`,
		"Größe\t注文 \uFFFD C:\\x1": "Größe\t注文 \uFFFD C:\\x1",
	} {
		if got := Line(text + "\n"); got != want+`\n` {
			t.Errorf("the line %q becomes %q", text, got)
		}

		var out strings.Builder
		n, err := io.WriteString(Writer(&out), text+"\n")
		if n != len(text)+1 || err != nil || out.String() != want+"\n" {
			t.Errorf("%q is written as %q: %d, %v", text, out.String(), n, err)
		}
	}
}
