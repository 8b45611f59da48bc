# If streams have reserved all storage before $MQTT_weir exists, it cannot be created. The link has no queue, and a full stream misses messages.
breaks stored
needs stream max_bytes=131072
needs site no_mqtt
about send across no-sessions

site shop max_file_store=131072 no_mqtt
stream S0 at=shop discard=new max_bytes=131072 max_msgs=5 subjects=[b.>]
send b.x count=40 qos=1
