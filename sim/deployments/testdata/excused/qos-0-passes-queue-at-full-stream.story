# A full hub cannot queue a retained message at QoS 0. It crosses live, and a stream takes it while a larger, queued one waits for room.

site hub scale=13 servers=3
site depot scale=13
account A jetstream.max_file=131072
stream S0 num_replicas=3 subjects=[a.>,b.>]
device D0 away qos=1 subject=b.>
send b.x count=4 qos=1 retain size=4000
send a.x retain
stream S1 at=depot subjects=[b.>]
publish b.x count=34 size=4096
publish b.x count=12 size=300
send b.y count=12 qos=0 retain
