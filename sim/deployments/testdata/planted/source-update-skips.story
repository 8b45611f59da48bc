breaks copied

stream S0 retention=workqueue subjects=[a.*]
publish a.y
stream S1 from=[S0] from.filter_subject=*.x
update S1 from.filter_subject=*.*
