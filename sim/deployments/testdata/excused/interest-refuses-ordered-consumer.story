# A restore makes the library replace an ordered consumer. By then the stream has interest retention, and refuses a single replica.

site hub servers=3
stream S0 num_replicas=3 subjects=[b.>]
consume C0 mode=ordered stream=S0
backup hub
restore S0
update S0 retention=interest
fault shutdown
publish b.x
