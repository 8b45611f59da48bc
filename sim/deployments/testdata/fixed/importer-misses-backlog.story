# Fixed: a stream of an importing account misses an acknowledged MQTT message that has waited in the queue of a link.

site shop
account A stream_import
stream S3 as=guest subjects=[a.>,b.>]
wait 1s
fault silent-power-off
send a.x at=shop qos=1
