# An ordered consumer cannot be replaced after an outage if the account may have only one consumer.

account A jetstream.max_consumers=1
stream S0 subjects=[a.>]
consume C0 mode=ordered stream=S0
fault power-off
consume C1 stream=S0
wait 2.5s
publish a.x
