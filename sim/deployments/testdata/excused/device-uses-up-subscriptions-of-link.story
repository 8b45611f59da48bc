# A link has the limit max_subscriptions too, so it lacks the subscriptions that come after those of one greedy device.

site shop
account A limits.max_subscriptions=50
device D0 at=shop filters=1100 qos=1 subject=b.>
device D1 at=shop qos=0 subject=a.>
wait 1s
publish a.x
