# A site at max_streams cannot create the stream that would retain the MQTT messages of another site.

site shop
account A jetstream.max_streams=6
stream S0 subjects=[a.>]
stream S1
stream S2
stream S3
bucket K
upload O
send a.x at=shop qos=1 retain
