# A link keeps nothing if an account cannot have the stream of the sessions.

site hub
site shop
account A jetstream.max_bytes_required
stream S0 at=shop max_bytes=100000 subjects=[a.>]
wait 1s
fault cut-link at=shop for=2.5s
send a.x qos=1
