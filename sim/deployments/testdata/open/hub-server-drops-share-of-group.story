# A server of the hub passes a message for a queue group to another server, whose members are all behind links. If they have just left, or
# their links are denied the subject, that server drops the message, although a third server has a link with members that may get it.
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
