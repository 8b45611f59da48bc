# The stream of MQTT sessions counts towards max_streams.

account A jetstream.max_streams=6
stream S0 subjects=[a.>]
stream S1
stream S2
stream S3
bucket K
send b.y
upload O
