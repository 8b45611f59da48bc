# A callout gives a link a new key at each login, so the hub takes a restored site for another one, and strands its queue.
breaks stored|session|heard-by-group|retained|drained
needs site callout
needs rebuild
about send

site hub callout
site shop
stream S0 at=shop subjects=[a.>]
backup shop
send a.x count=4 every=300ms qos=1
rebuild shop for=2.5s
