# After a restore, what a source puts into a stream again is a new input for Weir-Once.

stream S0 subjects=[a.>]
stream S1 from=[S0]
consume C0 once stream=S1
backup hub
publish a.x
restore S1
