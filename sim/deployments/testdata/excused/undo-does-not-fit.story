# A purge is not undone if a work queue has no room for the jobs that would return.

stream S0 max_msgs=5 retention=workqueue subjects=[a.>]
publish a.x count=4
backup hub
purge S0
publish a.y count=4
unpurge S0
