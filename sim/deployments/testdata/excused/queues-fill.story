# An offline session stops its publishers, and loses what max_queued or a lifetime takes.

site hub max_file_store=131072
site shop mqtt.max_queued=8
device D0 away qos=1 subject=a.>
device D1 at=shop away qos=1 subject=b.>
wait 1s
send a.x count=40 mqtt5 qos=1 size=4000
send b.x at=shop count=12 qos=1
send b.y at=shop expiry=2 mqtt5 qos=1
wait 7s
