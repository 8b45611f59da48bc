package jsapi

import (
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func TestAckReplyReadsWhatItWrites(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		token := rapid.StringMatching(`[a-zA-Z0-9_=$-]{1,12}`)
		number := rapid.Uint64()
		want := AckReply{
			Stream: token.Draw(t, "stream"), Consumer: token.Draw(t, "consumer"), Delivered: number.Draw(t, "delivered"),
			StreamSeq: number.Draw(t, "sseq"), ConsumerSeq: number.Draw(t, "cseq"),
			TimeNanos: rapid.Int64Min(0).Draw(t, "time"), Pending: number.Draw(t, "pending"),
		}
		text := string(AppendAckReply(nil, &want))
		if got, ok := ParseAckReply(text); !ok || got != want {
			t.Fatalf("%s: got %+v, want %+v", text, got, want)
		}
		second := strings.Replace(text, "$JS.ACK.", "$JS.ACK.dom.HASH1234.", 1) + rapid.SampledFrom([]string{"", ".rnd"}).Draw(t, "extra")
		want.Domain, want.AccountHash = "dom", "HASH1234"
		if got, ok := ParseAckReply(second); !ok || got != want {
			t.Fatalf("%s: got %+v, want %+v", second, got, want)
		}
	})
}

func TestOtherSubjectsAreNoAckReplies(t *testing.T) {
	for _, text := range []string{
		"", "$JS.ACK.", "$JS.ACK.S.C.1.2.3.4", "$JS.ACK.S.C.1.2.3.4.5.6", "$JS.ACK.S.C.x.2.3.4.5", "$JS.ACK.S.C.-1.2.3.4.5",
		"$JS.ACK.S..1.2.3.4.5", "$JS.API.S.C.1.2.3.4.5", "$JS.ACK.S.C.1.2.3.4.5.", "$JS.ACK.S.C.1.2.3.4.99999999999999999999",
		"$JS.ACK" + strings.Repeat(".1", 40),
	} {
		if r, ok := ParseAckReply(text); ok {
			t.Errorf("%q is read as %+v", text, r)
		}
	}
}

func TestParseDelivery(t *testing.T) {
	for subject, want := range map[string]bool{
		"$JS.ACK.S.C7.1.20.300.1767222005425657082.0":     true,
		"$JS.ACK._.H.S.C7.1.20.300.1767222005425657082.5": true,
		"$JS.ACK.S.AC7.1.20.300.1767222005425657082.0":    false,
		"$JS.ACK.S.D7.1.20.300.1767222005425657082.0":     false,
		"$JS.ACK.C7.1.20.300.1767222005425657082.0":       false,
		"$JS.ACK.S.C7.20.300.1767222005425657082.0":       false,
		"$JS.ACK.S.C7.1.20.300.17672220054256570820.0":    false,
		"$JS.ACK.S.C7.1.20.300..0":                        false,
		"$JS.FC.ST.C7.1.20.300.1767222005425657082.0":     false,
		"1.2.3.4.5": false,
		"":          false,
	} {
		streamSeq, consumerSeq, nanos, ok := ParseDelivery([]byte(subject), "C7")
		if ok != want || ok && (streamSeq != 20 || consumerSeq != 300 || nanos != 1767222005425657082) {
			t.Errorf("%q: got %d, %d, %d, %t", subject, streamSeq, consumerSeq, nanos, ok)
		}
	}
}

func FuzzParseAckReply(f *testing.F) {
	f.Add("$JS.ACK.S.C.1.2.3.4.5")
	f.Add("$JS.ACK._.H.S.C.1.2.3.4.5.6")
	f.Fuzz(func(t *testing.T, text string) {
		ParseDelivery([]byte(text), "C") // it must not panic
		r, ok := ParseAckReply(text)
		if !ok || r.TimeNanos < 0 {
			return
		}
		r.Domain, r.AccountHash = "", ""
		written := AppendAckReply(nil, &r)
		if again, ok := ParseAckReply(string(written)); !ok || again != r {
			t.Fatalf("%q: %+v became %+v", text, r, again)
		}

		short := max(r.Delivered, r.StreamSeq, r.ConsumerSeq, r.Pending) < 1e19
		streamSeq, consumerSeq, nanos, ok := ParseDelivery(written, r.Consumer)
		if ok != short || ok && (streamSeq != r.StreamSeq || consumerSeq != r.ConsumerSeq || nanos != r.TimeNanos) {
			t.Fatalf("%q is the delivery %d, %d, %d, %t", written, streamSeq, consumerSeq, nanos, ok)
		}
	})
}

func TestAckBodies(t *testing.T) {
	for body, want := range map[string]AckBody{
		"":                       {Kind: AckAck},
		"+ACK":                   {Kind: AckAck},
		"+OK":                    {Kind: AckAck},
		"+ACK ":                  {Kind: AckUnknown},
		"-NAK":                   {Kind: AckNak},
		"-NAK 1s":                {Kind: AckNak, Delay: 1e9},
		`-NAK {"delay":5}`:       {Kind: AckNak, Delay: 5},
		`-NAK {"delay":-5}`:      {Kind: AckNak},
		`-NAK {"delay":`:         {Kind: AckNak},
		"-NAK soon":              {Kind: AckNak},
		"+WPI":                   {Kind: AckProgress},
		"+WPI x":                 {Kind: AckUnknown},
		"+TERM":                  {Kind: AckTerm},
		"+TERM  because of this": {Kind: AckTerm, Reason: []byte("because of this")},
		"+NXT":                   {Kind: AckNext},
		"+NXT 5":                 {Kind: AckNext, Next: []byte(" 5")},
		"hello":                  {Kind: AckUnknown},
	} {
		got := ParseAckBody([]byte(body))
		if got.Kind != want.Kind || got.Delay != want.Delay || string(got.Reason) != string(want.Reason) ||
			string(got.Next) != string(want.Next) {
			t.Errorf("%q: got %+v, want %+v", body, got, want)
		}
	}
}

func FuzzParseAckBody(f *testing.F) {
	for _, seed := range []string{"", "-NAK 1s", `-NAK {"delay":5}`, "+TERM x", "+NXT {}"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		if got := ParseAckBody(body); got.Delay < 0 {
			t.Fatalf("%q has the delay %d", body, got.Delay)
		}
	})
}
