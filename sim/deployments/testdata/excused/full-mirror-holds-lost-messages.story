# A full mirror stores what it has fetched when it gets room, and then stops, because its origin has lost those messages.

account A copy_import
stream S0 subjects=[a.>]
stream S1 as=guest discard=new from=[S0] max_msgs=5 mirror
wait 1s
backup hub
publish a.x count=12
restore S0
publish a.y count=25
