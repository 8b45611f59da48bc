# Fixed: a sealed stream with delete markers, schedules or counters refuses an update with the configuration that it reports.

stream S0 allow_msg_schedules
update S0 sealed
