# An ordered consumer cannot be replaced after an outage if another consumer has taken the only place.

account A jetstream.max_consumers=1
site shop
stream S0 subjects=[a.>]
consume C0 at=shop mode=ordered stream=S0
publish a.x
fault power-off
consume C1 stream=S0
publish a.x
