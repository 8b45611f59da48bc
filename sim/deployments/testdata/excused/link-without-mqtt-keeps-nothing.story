# If neither end of a link has an mqtt block, the link keeps no queue for the posts of NATS clients.

site hub no_mqtt
site shop no_mqtt
stream S0 subjects=[a.>]
wait 1s
fault cut-link at=shop for=7s
send a.x at=shop post qos=1
