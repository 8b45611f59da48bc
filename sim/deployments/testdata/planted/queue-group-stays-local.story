breaks shared-by-group

site hub servers=3
listen > members=4 queue=workers server=1
publish a.x count=25
