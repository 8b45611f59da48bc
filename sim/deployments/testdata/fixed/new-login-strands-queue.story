# A site that gets a new user with the same rights does not get what the hub has queued for it.
breaks stored|session|heard-by-group|heard-once|stored-once|drained|carried-for-receiver|ends-on-retained|retained
needs relogin
about send

site shop
stream S0 at=shop subjects=[a.>]
send a.x qos=1
wait 1s
fault cut-link at=shop
send a.x qos=1
relogin shop
