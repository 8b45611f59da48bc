breaks stored-once

stream S0 subjects=[b.>]
publish b.x
stream S1 from=[S0]
update S1 from.filter_subject=[a.x,b.*]
