# Fixed: a hub's first MQTT message misses the stream of a leaf cluster that has no MQTT port.

site plant no_mqtt servers=3
stream S0 at=plant subjects=[a.>]
send a.x qos=1
