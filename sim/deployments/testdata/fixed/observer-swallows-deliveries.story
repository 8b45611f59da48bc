# Fixed: while anybody subscribes to >, a fetch that has ended still gets deliveries, which its reader misses.

site hub servers=3
stream S0 subjects=[a.*]
listen >
stream S1 from=[S0]
consume C1 ack_policy=all mode=nowait stream=S1
send a.x count=12
fault power-off for=20s
