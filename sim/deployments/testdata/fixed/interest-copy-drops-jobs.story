# Fixed: an interest stream without consumers takes the jobs of a work queue, and drops them.

stream S0 subjects=[b.>]
stream S1 from=[S0] retention=workqueue
stream S3 from=[S1] retention=interest
publish b.x
