# A sealed stream with delete markers, schedules or counters refuses an update with the configuration that it reports.
breaks declared-again|refused-for-reason
needs update sealed
needs stream subject_delete_marker_ttl|allow_msg_schedules|allow_msg_counter
about update

stream S0 allow_msg_schedules
update S0 sealed
