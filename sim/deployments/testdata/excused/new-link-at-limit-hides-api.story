# A new link uses up its subscriptions on the filters of a device, so requests from the hub no longer reach the site's JetStream API.

site shop
account A limits.max_subscriptions=50
device D0 at=shop filters=1100 subject=a.>
bucket K at=shop
fault shutdown
remove K
list K
