# After a restore, what a source or a schedule puts into a stream again is a new input for Weir-Once.
breaks processed-once
needs restore|rebuild
about consume once
about stream from|allow_msg_schedules

stream S0 subjects=[a.>]
stream S1 from=[S0]
consume C0 once stream=S1
backup hub
publish a.x
restore S1
