# A restart empties a work queue in memory, which then takes an acknowledged job from its origin again.

stream S0 subjects=[a.>]
stream S1 from=[S0] retention=workqueue storage=memory
publish a.x
consume C2 stream=S1
fault power-off
