# Fixed: a get returns subjects beyond its user's allow list from a stream that only copies an external origin.

site shop
user bob subscribe.allow=[a.x,b.x]
stream S0 at=shop subjects=[b.>]
publish b.y
stream S1 from=[S0]
get S1 as=bob subject=b.y
