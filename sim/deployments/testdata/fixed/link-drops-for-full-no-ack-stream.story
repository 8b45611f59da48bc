# A link does not wait for a replicated stream with no_ack, which is full until its worker comes.
breaks stored
needs stream no_ack

site hub servers=3
site depot
stream S0 no_ack discard=new max_msgs=5 num_replicas=3 retention=workqueue subjects=[b.>]
send b.y at=depot count=12 qos=1
wait 7s
consume C0 stream=S0
