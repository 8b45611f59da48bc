# A receiver gets a retained message from the queue of a link, but not the one at QoS 0 that has replaced it during the outage.
breaks ends-on-retained
needs fault|rebuild|relogin|failover
about send retain across broken

site shop
device D0 subject=b.>
stream S0 subjects=[a.>]
wait 1s
fault cut-link at=shop for=7s
send a.x at=shop qos=1 retain will
wait 1s
send a.x at=shop retain
