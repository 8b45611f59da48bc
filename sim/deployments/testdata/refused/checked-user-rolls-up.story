# A user under check_reads cannot empty a stream, even one that it may read.

user alice check_reads subscribe.allow=[a.>]
stream S0 allow_rollup_hdrs subjects=[a.>]
listen >
publish a.x as=alice rollup=all
