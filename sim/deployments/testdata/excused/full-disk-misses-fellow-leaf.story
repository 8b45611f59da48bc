# No queue keeps the messages of a fellow leaf node for a stream whose disk is full.

site hub no_mqtt
site shop
site depot no_mqtt
stream S0 at=depot subjects=[b.>]
wait 1s
fault disk-full at=depot for=7s
send b.y at=shop count=12 every=300ms post qos=1
