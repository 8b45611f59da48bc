package jsapi

import (
	"strings"
	"testing"

	"pgregory.net/rapid"

	_ "weir/spec/testseed"
)

func TestParserAgreesWithParseReply(t *testing.T) {
	number := rapid.SampledFrom([]string{"1", "0", "42", "007", "9999999999999999999", "18446744073709551615"})
	odd := rapid.SampledFrom([]string{"", "-1", "+1", "1x", "/", ":", "18446744073709551616", "1.2", "1.2.3"})
	rapid.Check(t, func(t *rapid.T) {
		var p AckParser
		for range 30 {
			tokens := rapid.SliceOfN(number, 5, 5).Draw(t, "numbers")
			if i := rapid.IntRange(0, 15).Draw(t, "spoiled"); i < len(tokens) {
				tokens[i] = odd.Draw(t, "token")
			}
			start := rapid.SampledFrom([]string{"$JS.ACK.S.C.", "$JS.ACK.S.C1.", "$JS.ACK.S.", "$JS.ACK.S.C.T.D.", "."}).Draw(t, "start")
			subject := start + strings.Join(tokens, ".")
			want, wantOK := ParseAckReply(subject)
			if got, ok := p.Parse([]byte(subject)); ok != wantOK || got != want {
				t.Fatalf("%s: got %+v, %v; want %+v, %v", subject, got, ok, want, wantOK)
			}
		}
	})
}

func TestRunOfAcksDoesNotAllocate(t *testing.T) {
	var p AckParser
	for _, scope := range []string{"", "hub.szMpdrwD."} {
		subject := []byte("$JS.ACK." + scope + "ORDERS.worker.1.2.3.1700000000000000000.5")
		if n := testing.AllocsPerRun(10, func() { p.Parse(subject) }); n != 0 {
			t.Errorf("%s: %v allocations per ack", subject, n)
		}
	}
}

// TestRepliesAroundTheirBounds tries the tokens of a reply, and the digits up to which the parser takes its short cut.
func TestRepliesAroundTheirBounds(t *testing.T) {
	for n := ackTokensMax - 1; n <= ackTokensMax+1; n++ {
		if _, ok := ParseAckReply("$JS.ACK.domain.hash.S.c" + strings.Repeat(".1", n-6)); ok != (n <= ackTokensMax) {
			t.Errorf("a reply of %d tokens is accepted: %t", n, ok)
		}
	}
	for n := safeDigitsMax - 1; n <= safeDigitsMax+1; n++ {
		if ok := parseNumbers([]byte("."+strings.Repeat("9", n)), make([]uint64, 1)); ok != (n <= safeDigitsMax) {
			t.Errorf("a number of %d digits is accepted: %t", n, ok)
		}
	}
}
