# A site is restored from a backup that is older than its $MQTT_weir. The hub takes it for another site, and its former queue grows for ever.
breaks drained
needs rebuild
needs site no_mqtt
about site name=hub

site shop no_mqtt
stream S0 at=shop subjects=[a.*]
backup shop
send a.x
rebuild shop
send a.x qos=1
