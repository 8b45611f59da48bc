# A power cut empties a mirror in memory. Its origin has kept only the newest messages, which the mirror copies again under their sequences.

account A copy_import
stream S0 retention=interest subjects=[b.>]
publish b.x count=12 every=1s
fault disconnect
stream S1 as=guest from=[S0] mirror storage=memory
backup hub
wait 1s
fault power-off
