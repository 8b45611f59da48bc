# At its bound, the queue of a stalled link gives up retained messages at QoS 0 that have been replaced.

site hub max_file_store=131072 scale=10
site shop
device D0 at=shop qos=1 subject=a.>
fault stall-link at=shop for=7s
send a.x count=40 qos=0 retain size=4000
