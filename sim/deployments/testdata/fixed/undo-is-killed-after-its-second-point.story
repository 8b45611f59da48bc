# Undoing a purge lost acknowledged messages of a busy publisher, and an interruption could leave no stream at all.
breaks kept|delivered|processed-once
needs unpurge

site hub
stream S0 subjects=[a.>]
consume C0 once stream=S0
consume C1 mode=ordered stream=S0
publish a.x count=3
wait 1s
backup hub
purge S0
publish a.y count=40 every=10ms
unpurge S0 kill=3
publish a.x
