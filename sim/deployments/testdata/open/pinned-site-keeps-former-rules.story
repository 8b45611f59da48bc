# A site that is pinned to cluster version 17 keeps that version's rules for the queues of links. Here, a restored site misses its queue.
breaks stored|stored-promptly|stored-once|stored-in-order|session|heard|heard-once|heard-in-order|heard-by-group|retained|ends-on-retained|drained|dropped-for-cause|carried-for-receiver
needs site pinned
about send|drop

site hub pinned
site shop
stream S0 at=shop subjects=[a.*]
backup shop
send a.x count=4 every=300ms qos=1
rebuild shop for=2.5s
