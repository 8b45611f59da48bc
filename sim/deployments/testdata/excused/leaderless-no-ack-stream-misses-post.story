# Slow disks leave a stream with no_ack without a leader for seconds. A post does not wait for that stream, which misses it.

site hub servers=3
stream S0 no_ack num_replicas=3 subjects=[b.>]
send a.y
fault slow-disk all for=20s
send b.x count=4 post
stepdown S0
