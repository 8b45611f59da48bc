# Without a majority, publishes and posts fail.

site hub servers=3
stream S0 num_replicas=3 subjects=[a.>]
send a.x qos=1
fault partition all for=20s
publish a.x count=4 every=1s server=1
publish a.x count=4 every=1s server=2
send a.x post qos=1
