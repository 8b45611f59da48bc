# A source takes the pending schedules of a work queue for jobs, so that they never fire.
breaks kept|fired|copied
needs publish delay
needs stream retention=workqueue allow_msg_schedules
needs stream from
about publish delay

stream S0 allow_msg_schedules retention=workqueue subjects=[a.>]
publish a.y delay=2s
stream S1 from=[S0]
