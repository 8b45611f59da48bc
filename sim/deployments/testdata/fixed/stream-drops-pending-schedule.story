# Fixed: interest retention or max_age removes a schedule before it is due.

stream S0 allow_msg_schedules retention=interest subjects=[a.>]
consume C0 filter_subjects=[a.x,b.y] stream=S0
publish a.x delay=15s
