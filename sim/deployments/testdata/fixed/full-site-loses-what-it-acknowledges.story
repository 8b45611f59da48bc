# A site whose storage is used up acknowledges messages that its link's queue cannot keep.
breaks stored|session|heard-by-group|ends-on-retained|retained|heard-in-order|stored-in-order
needs site|account max_file_store|jetstream.max_file
about send across storage-full

site shop max_file_store=131072
stream S0 subjects=[a.>]
stream S1 at=shop subjects=[b.>]
send a.x at=shop qos=1
publish b.x at=shop count=34 size=4096
wait 1s
fault stall-link at=shop for=7s
send a.y at=shop count=4 qos=1
fault cut-link at=shop
