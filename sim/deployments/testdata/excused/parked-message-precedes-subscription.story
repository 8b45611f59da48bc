# A device subscribes just after a message was published. Its site stores the message later still, but only for a full stream.

site shop
stream S0 at=shop discard=new discard_new_per_subject max_msgs_per_subject=2 retention=workqueue subjects=[b.>]
send b.x count=12 qos=1
wait 13s
send b.y qos=2
device D2 at=shop qos=2 subject=b.>
