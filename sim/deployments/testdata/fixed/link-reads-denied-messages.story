# Fixed: a link reads stored messages whose subject its user is denied.

site depot link.subscribe.deny=[a.y]
stream S1 subjects=[a.*]
publish a.y
get S1 at=depot subject=a.y
