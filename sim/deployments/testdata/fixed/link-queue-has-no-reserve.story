# The queue of a link drops acknowledged messages for lack of storage although it holds next to nothing.
breaks dropped-for-cause
needs site|account max_file_store|jetstream.max_file
about drop name=storage of-link

site shop max_file_store=524288
stream S0 subjects=[a.>]
stream S1 at=shop subjects=[b.>]
send a.x at=shop qos=1
publish b.x at=shop count=30 size=34952
publish b.x at=shop count=40 size=100
wait 2.5s
fault cut-link at=shop for=7s
send a.y at=shop count=12 qos=1
