# An offline session held most of a site's storage, so the queue of the link dropped acknowledged messages far below its own share.
breaks dropped-for-cause
needs site|account max_file_store|jetstream.max_file
about drop name=storage of-link crowded

site hub scale=7
site shop scale=13
account A jetstream.max_file=131072
stream S0 discard=new discard_new_per_subject max_msgs_per_subject=2 retention=workqueue subjects=[b.>]
device D0 at=shop qos=2 subject=a.>
publish b.x
stream S1 at=shop from=[S0]
unplug D0
send b.x
send a.y count=40 qos=2 size=4000
send b.x at=shop count=12 qos=1 size=4000
