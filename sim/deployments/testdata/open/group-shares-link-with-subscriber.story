# A server of the hub passes on a message for a queue group whose members behind its own links have just left, or are denied the subject.
# If the other links with members have carried the message for a plain subscriber already, it cannot cross them again, and is dropped.
breaks heard-by-group
needs site servers=3 name=hub
needs listen|site leave|link.subscribe.deny|remote.deny_imports
about device|listen share|queue
about publish|send across

site hub servers=3
site shop
site depot link.subscribe.deny=[b.x] servers=3
publish b.x count=25 every=1s
device D0 at=shop share subject=*.x
device D1 at=depot server=1 share subject=*.x
listen b.x at=shop
