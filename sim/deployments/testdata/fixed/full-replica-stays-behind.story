# A follower's disk fills to the last byte, and the follower falls behind. It cannot receive the snapshot of a purge that would free space.
breaks available
needs publish|send size
needs site volume

site hub servers=3 volume=20971520
stream S0 max_bytes=8000000 num_replicas=3 subjects=[a.>]
stream S1 subjects=[b.>]
publish b.x count=28 every=1s size=419430
wait 30s
publish a.x count=64 every=500ms size=419430
wait 37s
purge S0
wait 20s
