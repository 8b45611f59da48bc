# A hub drops the messages that wait for a full stream, although the site that has sent them has room.
breaks dropped-for-cause
needs site|account max_file_store|jetstream.max_file|scale
about drop of-stream

site hub max_file_store=131072
site shop
stream S0 discard=new max_msgs=5 retention=workqueue subjects=[a.>]
send a.x at=shop count=40 qos=1 size=4000
