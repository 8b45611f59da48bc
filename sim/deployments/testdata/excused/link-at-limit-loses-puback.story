# A link that has used up its subscriptions carries a publish to its stream, but not the PubAck back.

site shop
account A limits.max_subscriptions=50
stream S0 subjects=[a.>]
device D0 at=shop filters=1100 qos=1 subject=b.>
wait 1s
publish a.x at=shop
