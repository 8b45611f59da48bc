# An acknowledged MQTT message does not cross a link that is down.
breaks session|kept|copied|delivered
needs fault
needs send
needs site name=shop|depot|plant

site shop
device D2 qos=2 subject=a.>
wait 1s
fault silent-power-off
send a.x at=shop qos=2
