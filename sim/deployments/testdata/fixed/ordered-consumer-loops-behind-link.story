# Fixed: an ordered consumer behind a link that denies one of its messages is created again and again, without a pause.

site depot link.subscribe.deny=[b.>]
stream S0 allow_msg_schedules subjects=[a.>,b.>]
listen >
consume C2 at=depot mode=ordered stream=S0
publish a.x delay=2s
publish b.x
