# A shared subscription with members at two sites gives each acknowledged message to one member at each site.
breaks heard-once-by-group
needs device share
needs site name=shop|depot|plant
about device share

site shop
device D0 qos=1 share subject=a.>
device D1 at=shop qos=1 share subject=a.>
wait 1s
send a.x qos=1
