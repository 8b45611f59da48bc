# A stream has reserved all storage of the hub, but retained messages have taken a part of it. A link's message then waits for room.

site hub max_file_store=131072 scale=15 servers=3
site shop
stream S0 max_bytes=131072 subjects=[a.>,b.>]
send a.x size=4000
send a.x count=4 size=4000
send b.x count=12 numbered retain size=4000
send a.y at=shop count=4 qos=1 retain size=4000
