# A user who may subscribe only to its inbox reads a whole stream, and another overhears a denied subject under a new name.

site shop
user alice subscribe.deny=[a.y]
user bob subscribe.allow=[]
listen > as=alice
stream S0 at=shop subjects=[a.>]
stream S1 at=shop from=[S0] from.rename
consume C0 as=bob at=shop stream=S0
wait 1s
publish a.y
consume C1 mode=push stream=S1
