# Fixed: a site that has not had an MQTT client yet does not retain what the other sites retain.

site depot
send b.x qos=1 retain
