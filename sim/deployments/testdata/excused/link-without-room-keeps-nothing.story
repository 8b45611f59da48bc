# A link keeps nothing if one of its ends has no storage for the stream of the sessions.

site depot max_file_store=131072 no_mqtt
stream S0 at=depot max_bytes=131072 subjects=[a.*]
fault cut-link at=depot
send a.x qos=1
