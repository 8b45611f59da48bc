# A message that expires in the queue of a link does not reach a subscriber at QoS 0 either.

site hub scale=13
site shop
device D0 at=shop qos=0 subject=a.>
fault stall-link at=shop for=7s
send a.x count=12 expiry=2 mqtt5 qos=1 size=4000
