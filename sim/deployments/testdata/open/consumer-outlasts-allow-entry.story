# A running consumer goes on after a reload has narrowed its user's allow list, if the user's server does not know the stream.
breaks read-by-right
needs reload
about consume as
needs site name=shop|depot|plant

site shop
stream S0 subjects=[a.*]
consume C1 as=alice at=shop stream=S0
reload alice subscribe.allow=[a.x,b.>]
publish a.y
