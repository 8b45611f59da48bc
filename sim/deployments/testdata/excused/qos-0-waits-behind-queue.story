# A message at QoS 0 waits behind the queued messages for a full stream, and is lost when the hub fails.

site hub scale=15
site shop
stream S0 discard=new discard_new_per_subject max_msgs_per_subject=2 retention=workqueue subjects=[a.>]
device D0 subject=a.>
send a.x at=shop count=40 every=300ms
send a.y
device D2
send a.y at=shop count=12 qos=1
send a.x at=shop will
backup shop
publish a.y
wait 1s
fault silent-power-off
