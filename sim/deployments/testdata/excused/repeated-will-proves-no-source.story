# A failover repeats a will, so S2 captures it twice. The second copy does not show that S2 can read S0, which the link is denied.

site hub seed=944 servers=3
site shop link.subscribe.deny=[a.y] remote.request_isolation
site depot
stream S0 discard=new max_msgs=5 subjects=[a.>]
stream S1
stream S2 at=shop from=[S0,S1] subjects=[a.*]
send a.x at=depot count=12
send a.x will
wait 1ms
wait 1ms
fault thin-link
