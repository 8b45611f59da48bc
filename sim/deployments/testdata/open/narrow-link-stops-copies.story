# Link permissions that suffice for the mirrors and sources of nats-server stop those of Weir.
breaks copied|delivered
needs site narrow_link
needs stream from

site depot narrow_link
stream S0 at=depot subjects=[b.>]
stream S1 from=[S0]
publish b.y
