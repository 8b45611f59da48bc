# A server of a leaf cluster dropped the hub's messages for a member of a queue group that had just left, although other servers had members.
breaks heard-by-group

site shop servers=3
listen > at=shop leave=1 members=3 queue=workers
publish a.x count=50 every=20us
