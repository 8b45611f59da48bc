# Until a restarted leaf cluster has a leader, its links carry messages that nobody there wants.

site depot no_mqtt servers=3
site plant
fault power-off all at=depot
stream S1
stream S2
publish b.y
publish a.x
send b.y count=12 every=300ms qos=1
