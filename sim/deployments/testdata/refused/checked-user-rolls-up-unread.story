# A user under check_reads cannot empty a stream that it may not read.

user alice check_reads subscribe.allow=[a.x]
stream S0 allow_rollup_hdrs subjects=[b.>]
publish b.x as=alice rollup=all
