# Fixed: an allow list of more than 8 KiB refuses subjects that it allows.

user alice padding=300 subscribe.allow=[a.x,b.>]
stream S0 subjects=[a.>]
stream S1 from=[S0]
get S1 as=alice subject=a.x
