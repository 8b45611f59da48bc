# The hub replaces a value during an outage, removes the new one, and forgets that removal. The site keeps the first value.

site hub scale=13
site shop
send a.x at=shop count=4 numbered qos=1 retain
wait 1s
fault cut-link at=shop for=7s
send a.x count=40 numbered retain
wait 1s
send a.x clear count=40 numbered retain
