# A leaf cluster delivers a stored MQTT message at QoS 0 by another link than the next message, so a source at the hub stops at it for good.
breaks copied
needs fault name=stall-link
needs site name=shop|depot|plant servers
about stream at from num_replicas=3
about site name=hub

site shop servers=3
stream S0
stream S1 at=shop subjects=[a.>,b.>]
stream S2 at=shop from=[S0,S1] num_replicas=3
publish a.y
publish b.y count=4 every=300ms
fault stall-link at=shop
send b.x
stream S3 from=[S2]
