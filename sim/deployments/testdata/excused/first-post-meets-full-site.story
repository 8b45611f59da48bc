# The link to a site without MQTT has no queue for the hub's first post, so the post does not wait for room in a stream.

site shop max_file_store=131072 no_mqtt
stream S0 at=shop subjects=[b.>]
publish b.x count=34 size=4096
send b.y post qos=1
