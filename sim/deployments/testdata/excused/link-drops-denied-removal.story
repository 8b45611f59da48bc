# The queue of a link drops the removal of a retained value if the link is denied its subject.

site shop
stream S0 subjects=[a.>,b.>]
fault reload-link at=shop link.publish.deny=[b.>]
send b.x at=shop clear qos=1 retain
