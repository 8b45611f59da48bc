# Fixed: while anybody subscribes to >, the fetches that a worker has given up get every redelivery, and the worker gets nothing.

stream S0 subjects=[a.>,b.>]
listen >
send a.x
stream S2 from=[S0]
wait 1s
send a.x count=12
consume C2 max_ack_pending=3 mode=nowait replay_policy=original stream=S2
