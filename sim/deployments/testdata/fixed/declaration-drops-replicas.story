# Fixed: a declaration that names no replicas leaves a stream with one.

site hub servers=3
stream S0 num_replicas=3
update S0 num_replicas=0
