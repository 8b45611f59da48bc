# An acknowledged MQTT message does not cross a link that is down.
breaks session|kept|copied|delivered
needs send
needs fault
about send across disturbed

site shop
device D2 qos=2 subject=a.>
wait 1s
fault silent-power-off
send a.x at=shop qos=2
