breaks recaptured

stream S0 subjects=[a.>]
stream S1 from=[S0] republish
stream S2 allow_msg_counter subjects=[r.*.*]
publish a.x
