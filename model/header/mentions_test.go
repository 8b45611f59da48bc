package header

import "testing"

func TestMentionsFindsWhatAnyLibraryMight(t *testing.T) {
	for fields, want := range map[string]int{
		"Nats-Msg-Id: 1":                                       0,
		"Nats-Consumer-Stalled-Not: a":                         0,
		"X-Nats-Consumer-Stalled: a":                           0,
		"Other: Nats-Consumer-Stalled":                         0,
		"Nats-Consumer-Stalled: a":                             1,
		"NATS-CONSUMER-STALLED:a":                              1,
		" Nats-Consumer-Stalled\t\u00a0: a":                    1,
		"A: b\nNats-Consumer-Stalled: a":                       1,
		"Nats-Consumer-Stalled:\r\n\r\nnats-consumer-stalled:": 2,
	} {
		hdr := []byte("NATS/1.0\r\n" + fields + "\r\n\r\n")
		if got := Mentions(hdr, ConsumerStalled); got != want {
			t.Errorf("%q: %d mentions, want %d", fields, got, want)
		}
		if left := Without(hdr, ConsumerStalled); Mentions(left, ConsumerStalled) != 0 {
			t.Errorf("%q: Without leaves %q", fields, left)
		}
		if n := testing.AllocsPerRun(1, func() { Mentions(hdr, ConsumerStalled) }); n != 0 {
			t.Errorf("%q: %v allocations", fields, n)
		}
	}
}
