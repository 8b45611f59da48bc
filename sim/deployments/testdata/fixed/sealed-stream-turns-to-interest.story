# Fixed: a sealed stream changes to interest retention, and the acks of its source then remove its messages.

stream S0 subjects=[b.>]
stream S1 from=[S0]
publish b.y
update S0 sealed
update S0 retention=interest
