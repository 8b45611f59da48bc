# A source renews its consumer some time after the origin's retention has changed, and its filter changes meanwhile.

site shop
stream S0 subjects=[b.>]
stream S1 at=shop from=[S0]
wait 1s
update S0 retention=interest
wait 2.5s
publish b.y
update S1 from.filter_subject=*.x
