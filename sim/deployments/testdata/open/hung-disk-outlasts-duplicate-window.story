# A retry that waits for a hung disk until the duplicate window has passed is stored, although it was sent within the window.
breaks deduplicated
needs fault name=hung-disk
needs stream duplicate_window
about publish id disturbed

stream S1 duplicate_window=5s subjects=[a.*]
fault hung-disk
publish a.x id=position
fault hung-disk for=7s
publish a.x id=position
