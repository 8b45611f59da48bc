# A site whose streams have used up its quota does not come back from its own backup.
breaks available|kept|answered
needs site max_file_store
needs rebuild
site shop max_file_store=131072
stream S0 at=shop subjects=[a.>]
stream S1 at=shop subjects=[b.>]
send b.x at=shop
send a.x at=shop count=40 size=4000
backup shop
rebuild shop
