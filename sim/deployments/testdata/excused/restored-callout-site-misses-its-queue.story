# A callout names no user, so a restored site has a new user and a new directory at once. The hub keeps its former queue.

site hub callout
site shop
stream S0 at=shop subjects=[a.>]
backup shop
send a.x count=4 every=300ms qos=1
rebuild shop for=2.5s
