# A message waits at a link behind one whose subject is full in a work queue.

site shop
stream S0 at=shop discard=new discard_new_per_subject max_msgs_per_subject=2 retention=workqueue subjects=[a.>]
send a.x count=12 retain
send a.x numbered qos=1
