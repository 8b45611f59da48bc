# Fixed: a reader at another site gets subjects beyond its allow list from a stream that only copies an external origin.

site shop
user bob subscribe.allow=[a.x,b.>]
stream S0 subjects=[a.>]
stream S1 at=shop from=[S0]
consume C3 as=bob stream=S1
publish a.y
