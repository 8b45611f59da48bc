# An exporter cannot empty an importer's stream that has other subjects too.

account A stream_import
stream S0 allow_msg_schedules as=guest subjects=[a.>,b.>]
publish a.x count=4 rollup=all
