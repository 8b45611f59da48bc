# An interest stream without readers does not read its origin. An update wakes it, but a purge removes the next message first.

stream S0 subjects=[a.>]
stream S1 from=[S0] retention=interest
update S1 retention=limits
publish a.x
purge S0
