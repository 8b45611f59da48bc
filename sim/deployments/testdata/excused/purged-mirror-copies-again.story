# A restart empties an origin in memory, which stops its mirror. After a purge, the mirror copies the same message under the same sequence.

stream S0 subjects=[a.>,b.>]
stream S1 from=[S0] storage=memory
fault shutdown aim=delivery
stream S2 from=[S1,S0] mirror
listen b.>
publish b.x
purge S2
