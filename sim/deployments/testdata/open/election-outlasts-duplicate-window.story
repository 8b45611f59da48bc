# A retry is sent within the duplicate window, and waits for an election until the window has ended. The stream then stores it again.
breaks deduplicated
needs stream duplicate_window
needs fault name=power-off|silent-power-off|shutdown|pause
about publish id window-ended

site hub servers=3
site shop
stream S0 duplicate_window=5s subjects=[a.>,b.>]
fault shutdown for=20s server=1
fault hung-disk
publish a.y id=position
fault power-off all for=2.5s
publish b.x id=position
