# A stream of an importing account has no leader for twenty seconds. MQTT does not wait for it, and the server reports the drop.

site hub servers=3
account A stream_import
stream S0 as=guest subjects=[a.>]
fault silent-power-off
send a.x
fault shutdown server=2
fault thin-link for=20s server=1
send a.x qos=1
