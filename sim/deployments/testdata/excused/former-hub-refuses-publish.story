# A full stream refuses MQTT messages, and then a standby replaces its hub.

site shop
stream S0 discard=new max_msgs=5 subjects=[a.>]
send a.x count=12 mqtt5 qos=1
wait 7s
failover hub
