# A message at QoS 0 was dropped at a link, because the messages before it waited for another subject of its stream.
breaks stored

site hub leafnodes.isolate_leafnode_interest
site shop scale=13
site depot
stream S0 at=shop discard=new discard_new_per_subject max_msgs_per_subject=2 retention=interest subjects=[a.>,b.>]
consume C0 cancel mode=fetch stream=S0
wait 2.5s
publish a.x at=depot
bucket K
put K
send a.x count=40 qos=1
device D1
send a.y
