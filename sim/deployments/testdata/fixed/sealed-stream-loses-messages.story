# Fixed: a TTL, a limit or a change of retention removes messages from a sealed stream.

stream S0 subject_delete_marker_ttl=5s subjects=[a.>,b.>]
publish a.x ttl=5s
update S0 sealed
