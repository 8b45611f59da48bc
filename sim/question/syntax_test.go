package question_test

import (
	"strings"
	"testing"

	"weir/sim/question"
)

func TestSyntaxErrorNamesTheLineOfTheMistake(t *testing.T) {
	const before, after = "servers: 3\nclients:\n  - consume: ORDERS\n", "\n    nak: 20%\nstreams:\n  - {name: ORDERS}\n"
	for name, fourth := range map[string]string{
		"open quote":    `    ack_wait: "5s`,
		"open brace":    "  - {publish: ORDERS",
		"missing colon": "    every: 1s\n    ack_wait 5s",
		"indentation":   "   ack_wait: 5s",
	} {
		want := "line 4: "
		if strings.Contains(fourth, "\n") {
			want = "line 5: "
		}
		if _, err := question.Parse([]byte(before + fourth + after)); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%s: got %v, want an error that begins with %q", name, err, want)
		}
	}
}
