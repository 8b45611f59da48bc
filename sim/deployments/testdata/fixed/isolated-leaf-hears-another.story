# Fixed: an isolated leaf node gets the messages of another, once a stream or a subscriber draws them to the hub.

site hub leafnodes.isolate_leafnode_interest
site shop
site depot
stream S0 subjects=[a.>]
send a.y at=depot count=12
listen > at=shop
