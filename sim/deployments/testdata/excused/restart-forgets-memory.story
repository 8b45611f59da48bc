# A restart takes a memory stream, a consumer in memory, and what a stream has not synced.

stream S0 storage=memory subjects=[a.>]
stream S1 persist_mode=async subjects=[b.>]
publish a.x
consume C0 mem_storage stream=S1
fault hung-disk for=2.5s
publish b.x count=4
fault power-off
