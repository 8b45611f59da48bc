# A message of core NATS does not cross a link that is down, and neither does the backlog of a fellow leaf node.

site shop
site depot
stream S0 at=depot subjects=[a.>]
listen a.>
send b.x qos=1
wait 1s
fault cut-link at=shop for=2.5s
publish a.x at=shop
send a.x at=shop qos=1
