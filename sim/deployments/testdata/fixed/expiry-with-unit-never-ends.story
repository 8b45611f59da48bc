# A post whose Nmqtt-Expiry is no whole number is acknowledged, and never expires.
breaks expired
needs send expiry=2s
about send post expiry=2s

device D0 away qos=1 subject=a.>
wait 2.5s
send a.x expiry=2s post qos=1
wait 7s
