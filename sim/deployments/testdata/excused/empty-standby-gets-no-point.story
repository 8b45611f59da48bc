# A standby without streams has replaced the hub. Its backup fails, so that the hub's restore points do not expire.

site shop
backup hub
failover hub
backup hub
