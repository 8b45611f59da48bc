# A retained message at QoS 0 follows a will over a stalled link, and the site restarts. A stream at the hub stores that message twice.
breaks stored-once
needs send will retain
about send across retain broken

site shop
stream S0 subjects=[a.*]
fault stall-link at=shop
send a.y at=shop retain will
send a.y at=shop retain
fault power-off at=shop
