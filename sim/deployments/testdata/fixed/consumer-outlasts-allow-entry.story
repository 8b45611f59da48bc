# Fixed: a running consumer goes on after a reload has narrowed its user's allow list, if the user's server does not know the stream.

site shop
stream S0 subjects=[a.*]
consume C1 as=alice at=shop stream=S0
reload alice subscribe.allow=[a.x,b.>]
publish a.y
