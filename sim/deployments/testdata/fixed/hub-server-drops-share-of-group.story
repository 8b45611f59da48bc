# A server of the hub dropped a message for a queue group if its own links were denied the subject, although another server had a link with
# members that may get it.
breaks heard-by-group

site hub servers=3
site shop
site depot link.subscribe.deny=[b.x] servers=3
publish b.x count=25 every=1s
device D0 at=shop share subject=*.x
device D1 at=depot server=1 share subject=*.x
