# The hub has forgotten a removal when an older value arrives, which a site has kept through an outage.

site hub scale=13
site shop
send a.x at=shop count=12 every=300ms numbered retain
wait 1s
send a.x
fault cut-link
send b.y
fault cut-link at=shop
send a.x clear count=40 numbered retain
