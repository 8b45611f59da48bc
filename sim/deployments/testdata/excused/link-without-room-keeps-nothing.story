# A link keeps nothing if the account at one of its ends cannot create the stream of the sessions.

site depot no_mqtt
account A jetstream.max_bytes_required
stream S0 at=depot max_bytes=131072 subjects=[a.*]
fault cut-link at=depot
send a.x qos=1
