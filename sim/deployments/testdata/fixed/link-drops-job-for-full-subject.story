# A link drops an acknowledged message if its subject in a work queue or an interest stream is full for a moment.
breaks stored
needs stream discard_new_per_subject retention=workqueue|interest
about send across subject-full

site shop
stream S0 discard=new discard_new_per_subject max_msgs_per_subject=2 retention=workqueue subjects=[a.>]
send a.x at=shop count=4 qos=1
