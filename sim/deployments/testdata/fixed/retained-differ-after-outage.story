# Fixed: a retained message from the time of a link's outage never reaches the other side.

site shop
fault stall-link at=shop for=7s
device D2 subject=a.>
wait 2.5s
send a.x at=shop qos=2 retain
