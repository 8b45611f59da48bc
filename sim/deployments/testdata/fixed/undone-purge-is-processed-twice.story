# Undoing a purge appends the later messages with new timestamps, which makes them new inputs for Weir-Once.
breaks processed-once
needs unpurge
about consume once

stream S0 subjects=[a.>]
consume C0 once stream=S0
backup hub
purge S0
publish a.x
wait 1s
unpurge S0
