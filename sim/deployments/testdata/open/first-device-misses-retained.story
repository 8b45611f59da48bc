# A site that has not had an MQTT client yet does not retain what the other sites retain.
breaks retained-for-first-client
needs send retain

site depot
send b.x qos=1 retain
