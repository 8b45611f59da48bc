# A server notices only after a moment that its disk has room again, and a stream misses a message of a fellow leaf node until then.

site shop
site depot
stream S0 at=depot subjects=[b.>]
send b.x at=shop count=6 every=300ms qos=2
fault disk-full at=depot
