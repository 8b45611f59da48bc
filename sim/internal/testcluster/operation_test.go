package testcluster

import "testing"

func TestOperationsHaveTheSameNamesUnderEveryPrefixOfTheAPI(t *testing.T) {
	for _, c := range []struct{ subject, header, payload, want string }{
		{subject: "orders.new", header: "B: 1\r\nA: 2\r\nB: 3\r\n", want: "publish orders.new with A+B"},
		{subject: "orders.STREAM.new", want: "publish orders.STREAM.new"},
		{subject: "$KV.STOCK.sock", want: "put STOCK.sock"},
		{subject: "$KV.STOCK.STREAM.INFO.a", want: "put STOCK.STREAM.INFO.a"},
		{subject: "$JS.hub.API.$KV.STOCK.sock", header: "KV-Operation: DEL\r\n", want: "delete STOCK.sock with KV-Operation"},
		{subject: "$JS.API.DIRECT.GET.KV_STOCK.$KV.STOCK.sock", want: "get STOCK.sock"},
		{subject: "shop.js.DIRECT.GET.KV_STOCK.$KV.STOCK.sock", want: "get STOCK.sock"},
		{subject: "$JS.API.STREAM.MSG.GET.ORDERS", payload: `{"last_by_subj":"orders.new"}`, want: "get orders.new"},
		{subject: "$JS.API.STREAM.MSG.GET.ORDERS", payload: `{"seq":3}`, want: "get ORDERS"},
		{subject: "$JS.ACK.JOBS.w.1.2.3.4.0", payload: "-NAK", want: "nak JOBS.w"},
		{subject: "shop.js.CONSUMER.INFO.JOBS.w", want: "call CONSUMER.INFO.JOBS.w"},
		{subject: "shop.js.CONSUMER.MSG.NEXT.JOBS.w", want: ""},
		{subject: "_R_.a.b", want: "reply"},
	} {
		op := operationOf(natsMessage{subject: c.subject, header: []byte("NATS/1.0\r\n" + c.header + "\r\n"), payload: []byte(c.payload)})
		got := op.String()
		if op.Headers != "" {
			got = op.WithHeaders()
		}
		if got != c.want {
			t.Errorf("%s is %q, want %q", c.subject, got, c.want)
		}
	}
}

func TestPatternsSelectOperations(t *testing.T) {
	op := Operation{"publish", "orders.7", "A+B"}
	for pattern, want := range map[string]bool{ // order-free: independent cases
		"publish": true, "publish orders.*": true, "publish *.7 with A+B": true,
		"put": false, "publish *": false, "publish orders.8": false, "publish orders.* with A": false, "publish orders.* without headers": false,
		"publish orders.*.*.*": false, // the words about the headers are no tokens of the subject
	} {
		if op.Fits(pattern) != want {
			t.Errorf("%q fits: %t", pattern, !want)
		}
	}
}
