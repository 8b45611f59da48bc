# Messages at QoS 0 were dropped at a link while a backlog for another subject of their work queue was still crossing.
breaks stored

site shop scale=13
stream S0 at=shop discard=new discard_new_per_subject max_msgs_per_subject=2 retention=workqueue subjects=[a.>]
wait 2.5s
send a.x count=80 qos=1
send a.y count=40 every=1ms numbered
