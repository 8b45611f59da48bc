breaks copied

stream S0 subjects=[a.*]
stream S1 subjects=[b.>]
stream S2 duplicate_window=5s from=[S0,S1]
publish b.y id=position
publish a.x id=position
