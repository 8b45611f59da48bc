# An origin is restored while its mirror, a work queue, is empty. The mirror starts over, and its worker gets the first job again.

site shop
stream S0 subjects=[a.>]
stream S1 at=shop from=[S0] mirror retention=workqueue
consume C1 at=shop stream=S1
publish a.x
backup hub
publish a.x
rebuild hub
