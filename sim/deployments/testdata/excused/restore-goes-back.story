# A restored stream lacks what came after the backup.

stream S0 subjects=[a.>]
backup hub
publish a.x
restore S0
