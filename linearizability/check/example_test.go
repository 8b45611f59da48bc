package check_test

import (
	"fmt"

	"weir/linearizability/check"
	"weir/linearizability/history"
)

// One client publishes twice and has both acknowledgements. Then another one reads the first message as the last of its subject: a stale read.
func ExampleCheck() {
	publish := history.Record{Kind: history.Publish, Outcome: history.OK, Stream: "ORDERS", Subject: "orders.7"}
	first, second := publish, publish
	first.ID, first.Call, first.Return, first.Seq = 1, 100, 110, 1
	second.ID, second.Call, second.Return, second.Seq = 2, 120, 130, 2
	read := history.Record{
		ID: 3, Client: 1, Kind: history.GetLast, Outcome: history.OK, Stream: "ORDERS", Subject: "orders.7",
		Call: 140, Return: 150, Seq: 1, Value: 1, // it saw what operation 1 wrote
	}
	// What the stream holds after the run.
	final := &history.Final{Last: 2, Messages: []history.Message{
		{Seq: 1, Subject: "orders.7", Value: 1, Time: 105}, {Seq: 2, Subject: "orders.7", Value: 2, Time: 125},
	}}

	for _, v := range check.Check([]history.Record{first, second, read}, final, &check.Rules{Name: "ORDERS"}) {
		fmt.Println(v.Class)
		fmt.Println(v.Detail)
	}
	// Output:
	// not-linearizable
	// ORDERS: write returned before it could take effect: op 2 rev 2 next 0 in [120, 130], earliest point 140 because of op 3 rev 1 in [140, 150]
}
