# Fixed: an isolated leaf node gets the messages of another, once a stream or a subscriber draws them to the hub.

site hub leafnodes.isolate_leafnode_interest
site depot
site plant
stream S0 subjects=[b.>]
listen b.> at=plant
send b.y at=depot
