# A link does not wait for a stream with no_ack, so a full disk at its site loses a message that MQTT has acknowledged.
breaks stored
needs stream no_ack
needs fault name=disk-full
about stream no_ack
about send across disturbed

site depot
stream S0 no_ack subjects=[b.>]
send b.y at=depot count=40 qos=2
fault disk-full
