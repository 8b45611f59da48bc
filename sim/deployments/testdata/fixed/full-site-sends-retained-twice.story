# A retained message at QoS 0 crosses a link twice if its site has no storage for it.
breaks heard-once|carried-for-receiver|stored-once|heard-once-by-group
needs site|account max_file_store|jetstream.max_file
about send retain across storage-full

site shop max_file_store=131072
stream S0 at=shop subjects=[b.>]
device D0 subject=a.>
publish b.x at=shop count=34 size=4096
send a.y at=shop retain
