# A retry that waited for a hung disk until the duplicate window had passed was stored, although it was sent within the window.
breaks deduplicated

stream S1 duplicate_window=5s subjects=[a.*]
fault hung-disk
publish a.x id=position
fault hung-disk for=7s
publish a.x id=position
