# When all queues together exceed a third of the free storage, the queue of a full stream drops acknowledged messages, which the sites could keep.
breaks dropped-for-cause
needs site|account max_file_store|jetstream.max_file
about drop name=storage of-stream crowded

site hub max_file_store=131072 scale=10 seed=378
site shop
account A
user alice
stream S0 discard=new max_msgs=5 retention=workqueue subjects=[a.>]
send a.y at=shop count=12 every=300ms qos=2 size=4000
fault silent-power-off for=7s
consume C0 once stream=S0
device D3 qos=1 subject=a.>
fault disconnect
fault silent-power-off at=shop for=300ms
unplug D3
