# An offline session loses what max_queued or a lifetime takes.

site shop mqtt.max_queued=8
device D1 at=shop away qos=1 subject=b.>
wait 1s
send b.x at=shop count=12 qos=1
send b.y at=shop expiry=2 mqtt5 qos=1
wait 7s
