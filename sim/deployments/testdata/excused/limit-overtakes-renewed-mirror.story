# A limit removes a message while a mirror waits for heartbeats, because its origin has replaced its consumer.

account A copy_import
stream S0 max_msgs=5 subjects=[a.*]
stream S2 as=guest from=[S0] mirror
publish a.x count=4 every=1s
publish a.x count=4 every=1s
update S0 retention=interest
