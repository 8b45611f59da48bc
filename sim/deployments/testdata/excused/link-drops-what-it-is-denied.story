# A queued message that new permissions forbid is dropped.

site shop
device D0 at=shop qos=1 subject=a.>
fault cut-link at=shop for=7s
send a.y count=4 qos=1
fault reload-link at=shop link.subscribe.deny=[a.y]
