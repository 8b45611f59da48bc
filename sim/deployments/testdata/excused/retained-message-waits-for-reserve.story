# A stream takes all storage of the hub, and the reserve of MQTT has no room for another retained message, which waits at its site.

site hub max_file_store=131072 scale=13
site depot
stream S0 max_bytes=131072 subjects=[a.*]
send a.x at=depot count=4 every=300ms qos=1 retain size=4000
publish a.x count=34 size=4096
