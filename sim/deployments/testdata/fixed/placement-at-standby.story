# The story asked the standby for a stream in the cluster of the former hub, and took the refusal for a fault.
breaks refused-for-reason

site hub servers=3
site shop
failover hub
stream S2 placement
