# Fixed: removing a user's last allow entry for a stream opens the whole stream to that user, although it has entries for others.

user alice subscribe.allow=[a.*,b.x]
stream S0 subjects=[a.>]
reload alice subscribe.allow=[b.x]
consume C3 as=alice stream=S0
publish a.y
