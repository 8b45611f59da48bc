# Fixed: a list of consumers leaves out those whose messages the user may not read.

user alice subscribe.allow=[a.x,b.>]
stream S2 subjects=[a.>]
consume C4 stream=S2
inspect S2 as=alice
