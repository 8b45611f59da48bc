# No queue carries the messages of one site to a stream at another site. So that stream misses what arrives while its disk is full.
breaks stored
needs fault name=disk-full
about stream at=shop|depot|plant
about send across at=shop|depot|plant

site shop
site depot
stream S0 at=depot subjects=[a.>]
wait 13s
device D1 at=depot subject=a.>
fault disk-full aim=delivery at=depot
send a.x at=shop count=40 qos=1
