# A server whose disk fills to the last byte while it is behind its cluster cannot catch up, not even with a purge that would free space.
breaks available
needs publish|send size
needs site volume
needs fault

site hub servers=3 volume=20971520
account A
user alice
user bob
stream S0 num_replicas=3 subjects=[a.>]
stream S1 from=[S0]
device D2
stream S2
publish a.x count=20
fault shutdown
publish a.x count=30 server=1 size=419430
