# The queue of a link that is down drops its oldest messages at a third of the free storage.

site shop max_file_store=131072 scale=15
device D0 qos=1 subject=a.>
fault cut-link at=shop for=7s
send a.x at=shop count=12 every=300ms qos=1 size=4000
