breaks heard-by-group

site hub servers=3
listen > leave=1 members=3 queue=workers
publish a.y count=50 every=20us
