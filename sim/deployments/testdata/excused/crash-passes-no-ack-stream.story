# The PubAck of a post does not wait for a stream with no_ack, so a power cut can take the message before that stream has it.

stream S0 no_ack subjects=[a.>]
consume C0 stream=S0
device D0
publish a.x count=25 every=300ms
fault hung-disk aim=delivery for=7s
wait 2.5s
fault silent-power-off aim=ack
send a.x post qos=1
