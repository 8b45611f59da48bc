# Fixed: an acknowledged MQTT message does not cross a link that is down.

site shop
device D2 qos=2 subject=a.>
wait 1s
fault silent-power-off
send a.x at=shop qos=2
