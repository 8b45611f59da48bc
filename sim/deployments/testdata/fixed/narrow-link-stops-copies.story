# Link permissions that suffice for the mirrors and sources of nats-server stop those of Weir.
breaks copied|delivered
needs site narrow_link
about stream from
about publish|send across

site depot narrow_link
stream S0 at=depot subjects=[b.>]
stream S1 from=[S0]
publish b.y
