# An interest stream in memory loses the consumer of a remote source at a restart, and nobody wants the backlog that arrives first.

site shop
stream S0 at=shop retention=interest storage=memory subjects=[a.*]
stream S1 from=[S0]
send a.x
wait 13s
fault cut-link at=shop
send a.x qos=1
fault power-off at=shop
