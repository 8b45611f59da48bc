# A link that has used up its subscriptions carries no answer to a new client.

site shop
account A limits.max_subscriptions=50
stream S0 subjects=[a.>]
device D0 at=shop filters=1100 qos=1 subject=b.>
consume C0 at=shop stream=S0
