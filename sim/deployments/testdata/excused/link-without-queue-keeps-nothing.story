# The link to a site without MQTT keeps nothing before the first MQTT client of the hub.

site depot no_mqtt
stream S0 at=depot subjects=[a.*]
fault cut-link at=depot
send a.x qos=1
