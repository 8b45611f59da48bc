# After a failover to a hub with another name, a site keeps its messages back for an hour, for the streams of the former hub.
breaks drained|session|heard|heard-by-group|stored|stored-promptly|retained|ends-on-retained
needs failover
about send at

site shop
stream S0 subjects=[a.>]
send a.x at=shop qos=1
wait 1s
send a.x at=shop count=4 every=300ms qos=1
failover hub for=2.5s
