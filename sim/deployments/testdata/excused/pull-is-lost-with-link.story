# The pull of a worker behind a link is lost with that link. Its library waits for heartbeats, and a message expires meanwhile.

site shop
stream S0 max_age=10s subjects=[a.>]
consume C0 at=shop stream=S0
fault power-off for=2.5s
wait 15s
publish a.x
