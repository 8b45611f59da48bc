package response

import "weir/linearizability/consumers"

// Seen returns the delivery as the rules of consumers take it. asked is no later than its request.
func (d Delivery) Seen(asked, arrived int64) consumers.Delivery {
	return consumers.Delivery{Call: asked, Return: arrived, Seq: d.StreamSeq, Attempt: d.Count, ConsumerSeq: d.ConsumerSeq}
}
