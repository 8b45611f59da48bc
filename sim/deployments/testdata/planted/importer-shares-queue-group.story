breaks heard-by-group

account A stream_import
stream S0 subjects=[a.>]
listen > as=guest queue=workers
listen *.x queue=workers
fault power-off
