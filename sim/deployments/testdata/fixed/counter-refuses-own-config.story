# Fixed: a counter stream with delete markers is accepted, but refuses the configuration that it reports.

stream S1 allow_msg_counter subject_delete_marker_ttl=5s
