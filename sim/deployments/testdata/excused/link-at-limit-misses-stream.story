# A link that has used up its subscriptions cannot ask for the subjects of a new stream.

site shop
account A limits.max_subscriptions=50
device D0 at=shop filters=1100 qos=1 subject=b.>
stream S0 at=shop subjects=[a.>]
wait 1s
publish a.x
