# Interest retention or max_age removes a schedule before it is due.
breaks fired|copied
needs stream|update retention|max_age=interest|10s
needs publish delay
about publish delay

stream S0 allow_msg_schedules retention=interest subjects=[a.>]
consume C0 filter_subjects=[a.x,b.y] stream=S0
publish a.x delay=15s
