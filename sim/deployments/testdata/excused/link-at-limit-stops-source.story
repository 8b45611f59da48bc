# A link that has used up its subscriptions cannot ask for the deliveries to a new source.

site shop
account A limits.max_subscriptions=50
stream S0 subjects=[a.>]
device D0 at=shop filters=1100 qos=1 subject=b.>
stream S1 at=shop from=[S0]
wait 1s
publish a.x
