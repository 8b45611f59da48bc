# A change to interest retention removes what a source behind a broken link still lacks.

site shop
stream S0 subjects=[a.>]
stream S1 at=shop from=[S0]
wait 2.5s
fault cut-link at=shop for=20s
wait 1s
publish a.x
wait 13s
update S0 retention=interest
