breaks kept

stream S0 subject_delete_marker_ttl=5s subjects=[a.>]
stream S1 subjects=[b.>]
stream S2 from=[S0,S1] subject_delete_marker_ttl=5s
publish b.y
publish a.x rollup=all
