# A restart stores a publish long after its timestamp. The same id is stored again soon afterwards, when the duplicate window has ended.

stream S0 duplicate_window=5s subjects=[b.>]
fault hung-disk
publish b.x id=position
fault power-off for=2.5s
publish b.y
fault power-off for=2.5s
publish b.y id=position
