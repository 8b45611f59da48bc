# A stream in memory uses its sequences again after a restart, and an ordered consumer asks only for later ones.

stream S0 storage=memory subjects=[a.>]
consume C0 mode=ordered stream=S0
publish a.x
fault shutdown for=2.5s
wait 7s
publish a.x count=4
