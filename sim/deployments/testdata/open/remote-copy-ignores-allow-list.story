# A reader at another site gets subjects beyond its allow list from a stream that only copies an external origin.
breaks read-by-right
needs consume as
about stream from
about consume as
needs site name=shop|depot|plant

site shop
user bob subscribe.allow=[a.x,b.>]
stream S0 subjects=[a.>]
stream S1 at=shop from=[S0]
consume C3 as=bob stream=S1
publish a.y
