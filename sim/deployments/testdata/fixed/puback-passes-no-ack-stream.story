# A PUBACK did not wait for a stream with no_ack, so a power cut could take the message before that stream had it.
breaks stored
needs stream no_ack

stream S0 no_ack subjects=[a.>]
consume C0 stream=S0
device D0
publish a.x count=25 every=300ms
fault hung-disk aim=delivery for=7s
wait 2.5s
fault silent-power-off aim=ack skip=1
send a.x qos=2
