# Beyond 1,024 filters, a site asks for all that begins like them, and its link carries the messages of other sites.
breaks carried-for-receiver
needs device filters
about send across

site shop
site depot
device D0 at=shop filters=1100 subject=b.>
send a.y at=depot count=12 every=300ms qos=1
