# Removing a user's last allow entry for a stream opens the whole stream to that user.
breaks revoked
needs reload

user alice subscribe.allow=[a.*]
stream S0 subjects=[a.>]
reload alice subscribe.allow=[]
consume C3 as=alice stream=S0
publish a.y
