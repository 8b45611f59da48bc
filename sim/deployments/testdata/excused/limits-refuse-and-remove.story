# Limits remove messages before a source has them, and refuse those of MQTT and of another stream.

stream S0 max_msgs=5 republish subjects=[a.>]
stream S1 max_msg_size=2000 subjects=[b.>]
stream S2 discard=new max_msgs=5 subjects=[r.*.*]
stream S3 from=[S0]
publish a.x count=25
send b.x qos=1 size=4000
send b.x qos=1 size=4000 will
