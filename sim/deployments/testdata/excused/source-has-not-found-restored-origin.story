# A restored interest stream has no reader until its source returns, although that source has copied from another origin meanwhile.

site shop
site depot
stream S0 subjects=[a.>]
stream S1 at=shop retention=interest storage=memory subjects=[a.>]
stream S2 from=[S0,S1]
fault cut-link at=depot
backup shop
send a.x
rebuild shop
