# Messages from a link cannot be refused, so they displace the oldest ones of the largest offline session.

site hub scale=13
site depot
account A jetstream.max_file=131072
device D1 qos=2 subject=b.>
send b.x at=depot count=40 every=300ms qos=1 size=4000
unplug D1
