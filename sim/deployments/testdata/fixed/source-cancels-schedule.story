# Fixed: a source takes the pending schedules of a work queue for jobs, so that they never fire.

stream S0 allow_msg_schedules retention=workqueue subjects=[a.>]
publish a.y delay=2s
stream S1 from=[S0]
