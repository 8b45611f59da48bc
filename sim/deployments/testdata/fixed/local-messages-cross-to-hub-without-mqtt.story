# A site sends all its MQTT messages to a hub that has no MQTT, and wants none of them.
breaks carried-for-receiver
needs site no_mqtt name=hub
about site name=hub no_mqtt

site hub no_mqtt
site shop
send a.x at=shop count=12 every=300ms qos=1
