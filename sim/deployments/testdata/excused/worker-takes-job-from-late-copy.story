# A source misses a job that another reader of the work queue has removed.

stream S0 retention=workqueue subjects=[a.>]
consume C0 stream=S0
publish a.x
stream S1 from=[S0]
