# Fixed: a library that reconnects sends a fetch that it has given up, and a subscriber to > passes for its reader.
# Each wait takes the time of one step. The bug shows only with this timing of the reconnects.

wait 0s
stream S0 subjects=[b.>]
fault silent-power-off
consume C0 ack_policy=all mode=fetch stream=S0
wait 0s
listen >
fault silent-power-off
publish b.y count=4
fault silent-power-off for=7s
