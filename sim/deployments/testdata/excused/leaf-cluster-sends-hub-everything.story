# A hub without MQTT has a link to each server of a leaf cluster. It may have to pass messages on, so it asks for all of them.

site hub no_mqtt
site shop servers=3
send a.x at=shop qos=1
