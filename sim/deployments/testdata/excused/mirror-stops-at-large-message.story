# A mirror stops at a message that exceeds its max_bytes, until the operator lifts that limit. Its origin removes a later message meanwhile.

stream S0 max_msgs_per_subject=2 subjects=[a.>]
stream S1 discard=new from=[S0] max_bytes=1000 mirror
wait 1s
send a.y qos=1 size=4000
publish a.x count=4 every=300ms
