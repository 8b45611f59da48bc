# A link keeps nothing if one of its ends has no storage for the stream of the sessions, and a post there fails.

site depot max_file_store=131072
stream S0 at=depot max_bytes=131072 subjects=[a.*]
fault cut-link at=depot
send a.x qos=1
send a.y at=depot post qos=1
