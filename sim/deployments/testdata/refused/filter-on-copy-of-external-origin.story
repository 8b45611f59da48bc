# A filter selects more than a user's allow list covers, because the copy that it reads may get any subject from another site.

site shop
user alice subscribe.allow=[a.x,b.>]
stream S0 subjects=[b.>]
stream S1 at=shop
stream S2 from=[S1,S0]
stream S3 from=[S2] from.filter_subject=*.x
consume C1 as=alice stream=S3
