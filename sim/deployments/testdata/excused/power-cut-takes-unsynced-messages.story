# A stream with persist_mode loses what it has not synced.

stream S0 persist_mode=async subjects=[a.>]
fault slow-disk for=2.5s
publish a.x count=12
publish a.x count=12
fault power-off
