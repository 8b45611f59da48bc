# Another stream has filled the disk of a follower, which therefore has no room for its replica.

site hub servers=3 volume=20971520
stream S0 num_replicas=3 subjects=[a.>]
stream S1 subjects=[b.>]
publish b.x count=30 every=1s size=419430
wait 30s
publish a.x count=26 every=1s size=419430
wait 30s
