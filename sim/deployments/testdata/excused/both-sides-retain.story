# A subscriber gets the winning value twice, and a site keeps the oldest of very many removed values.

site hub scale=15
site shop
device D0 qos=1 subject=b.>
send a.x count=12 numbered qos=1 retain
wait 1s
fault cut-link at=shop for=7s
send b.x at=shop qos=1 retain
send b.x qos=1 retain
send a.x clear count=12 numbered qos=1 retain
